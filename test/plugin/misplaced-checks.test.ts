import t, { type Test } from 'tap'
import { createProcedure } from '../../src/index.ts'
import { startServer } from '../helpers/server.ts'

const check = (): void => {}
const handleIn = (): void => {}

async function warningsOf (t: Test, route: object): Promise<string[]> {
  const { logs } = await startServer(t, (app) => app.get('/', route as never))
  for (const { level } of logs) t.equal(level, 40)
  return logs.map(({ msg }) => msg)
}

for (const name of ['init', 'guard', 'terminate']) {
  void t.test(`warns about \`${name}\` beside the handler`, async (t) => {
    t.strictSame(await warningsOf(t, { [name]: check, websocketHandler: { handleIn } }), [
      `GET:/: \`${name}\` never runs beside \`websocketHandler\`. ` +
      `Write \`websocketHandler: { ${name} }\``
    ])
  })
}

for (const name of ['preParsing', 'preValidation', 'preHandler']) {
  void t.test(`warns about \`${name}\` inside the handler`, async (t) => {
    t.strictSame(await warningsOf(t, { websocketHandler: { [name]: [check], handleIn } }), [
      `GET:/: \`${name}\` never runs inside \`websocketHandler\`. ` +
      `Write \`{ ${name}, websocketHandler }\``
    ])
  })
}

void t.test('warns about an `onRequest` method of a handler class', async (t) => {
  class Handler {
    onRequest (): void {}
    handleIn (): void {}
  }
  const warnings = await warningsOf(t, { websocketHandler: new Handler() })
  t.equal(warnings.length, 1)
  t.match(warnings[0], /`onRequest` never runs inside/)
})

void t.test('does not warn about a function that is in both places', async (t) => {
  const both = { guard: check, preHandler: async () => {}, handleIn }
  t.strictSame(await warningsOf(t, { ...both, websocketHandler: both }), [])
})

void t.test('warns about a second middleware in one `use`', async (t) => {
  const procedure = createProcedure() as any
  const procedures = {
    remove: procedure.use(check, check).errors({}).use(check).mutation({ handler: check }),
    list: procedure.use(check).use(check).query({ handler: check })
  }
  const route = { websocketHandler: { procedures } }
  const { logs } = await startServer(t, (app) => app.get('/', route as never))
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, procedure: 'remove', msg: /^`use` takes one middleware/ })
})
