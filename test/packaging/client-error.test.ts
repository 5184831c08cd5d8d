import { join } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { ClientError, ReplyError } from '../../src/client/index.ts'

// The ES module build of the client is a bundle, so it has its own copy of the class.
const { outputFiles: [bundle] } = buildSync({
  entryPoints: [join(import.meta.dirname, '../../src/client/index.ts')],
  bundle: true,
  minify: true,
  format: 'esm',
  write: false
})

void t.test('instanceof ClientError holds across builds, and a subclass stays exact', async (t) => {
  const client = await import(`data:text/javascript,${encodeURIComponent(bundle!.text)}`)
  class Offline extends ClientError {}
  t.not(client.ClientError, ClientError)
  t.ok(new client.ClientError('lost', true) instanceof ClientError)
  t.ok(new Offline('lost', true) instanceof client.ClientError)
  t.ok(new Offline('lost', true) instanceof Offline)
  t.notOk(new ClientError('lost', true) instanceof Offline)
  t.notOk(new client.ClientError('lost', true) instanceof Offline)
})

void t.test('a mock with its prototype is a ClientError, and other values are not', async (t) => {
  t.ok(Object.create(ClientError.prototype) instanceof ClientError)
  const foreign = Object.assign(new Error('from another library'), { name: 'ClientError' })
  const reply = new ReplyError({ statusCode: 409, code: 'SOLD_OUT', message: 'sold out' })
  for (const value of [foreign, reply, null, undefined, 'text'] as unknown[]) {
    t.notOk(value instanceof ClientError)
  }
})
