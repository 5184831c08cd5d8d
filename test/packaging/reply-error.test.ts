import { join } from 'node:path'
import t from 'tap'
import { buildSync } from 'esbuild'
import { ReplyError } from '../../src/testing/index.ts'

// The ES module build of the client is a bundle, so it has its own copy of the class.
const { outputFiles: [bundle] } = buildSync({
  entryPoints: [join(import.meta.dirname, '../../src/client/index.ts')],
  bundle: true,
  format: 'esm',
  write: false
})
const problem = { statusCode: 409, code: 'SOLD_OUT', message: 'sold out' }

void t.test("the test kit's ReplyError and the bundled client's are interchangeable", async (t) => {
  const client = await import(`data:text/javascript,${encodeURIComponent(bundle!.text)}`)
  t.not(client.ReplyError, ReplyError)
  t.ok(new ReplyError(problem) instanceof client.ReplyError)
  t.ok(new client.ReplyError(problem) instanceof ReplyError)
})

void t.test('other values are not instances of ReplyError', async (t) => {
  const foreign = Object.assign(new Error('from a Redis client'), { name: 'ReplyError' })
  for (const value of [foreign, problem, null, undefined, 'text'] as unknown[]) {
    t.notOk(value instanceof ReplyError)
  }
})

void t.test('a subclass of ReplyError matches only its own instances', async (t) => {
  class SoldOut extends ReplyError {}
  t.ok(new SoldOut(problem) instanceof SoldOut)
  t.notOk(new ReplyError(problem) instanceof SoldOut)
})
