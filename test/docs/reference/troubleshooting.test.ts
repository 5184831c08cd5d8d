// Symptoms that the manual describes, each with its remedy.
import { transformSync } from 'esbuild'
import { validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import * as ws from 'ws'
import * as mini from 'zod/mini'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { connect as connectClient } from '../../../src/client/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { addUntyped, echo, HTTPS, startRoute, startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** Runs the page's logging client against a URL. Returns its close code and what it has logged. */
async function diagnose (t: Test, url: string): Promise<unknown[]> {
  const page = readPage('docs/reference/troubleshooting.md')
  const [, block = ''] = /```ts\n([^]*?)```/.exec(page) ?? []
  const { code } = transformSync(`${block}\nexport { client }`, { loader: 'ts', format: 'cjs' })
  const connect = (_url: string, options: object) =>
    connectClient(url, { ...options, giveUp: { attempts: 1 } })
  const logged: unknown[] = []
  const module: any = {}
  // eslint-disable-next-line no-new-func -- the code is that of the page
  new Function('module', 'require', 'console', code)(
    module,
    (name: string) => name === 'ws' ? ws : { connect },
    { error: (error: NodeJS.ErrnoException) => logged.push(error.code) }
  )
  const { client } = module.exports
  t.teardown(() => client.close())
  await until(() => client.getSnapshot().status === 'closed')
  return [client.getSnapshot().code, ...logged]
}

void t.test('the logging client shows a bad certificate behind a 1006', async (t) => {
  const { port } = await startRoute(t, echo, {}, { fastify: { https: HTTPS } as {} })
  t.strictSame(await diagnose(t, `wss://127.0.0.1:${port}`), [1006, 'DEPTH_ZERO_SELF_SIGNED_CERT'])
})

void t.test('the logging client shows a closed port behind a 1006', async (t) => {
  const { app, url } = await startRoute(t, echo)
  await app.close()
  t.strictSame(await diagnose(t, url('/')), [1006, 'ECONNREFUSED'])
})

void t.test('an `onSend` hook that parses the payload must skip the 101', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.addHook('onSend', async (request, reply, payload) => {
      if (request.url === '/skipping' && reply.statusCode === 101) return payload
      return JSON.stringify({ data: JSON.parse(payload as string) })
    })
    app.get('/:name', { websocketHandler: echo })
  })
  t.equal((await refused(url('/parsing'))).status, 500)
  t.equal(await (await connect(t, url('/skipping'))).ask('hello'), 'hello')
})

void t.test('a response cache replays the 101, unless it skips that status', async (t) => {
  const statusByUrl = new Map<string, number>()
  const { app, url } = await startServer(t, (app) => {
    app.addHook('onRequest', async (request, reply) => {
      const status = statusByUrl.get(request.url)
      if (status !== undefined) return reply.code(status).send()
    })
    app.addHook('onSend', async (request, { statusCode }) => {
      if (request.url === '/skipping' && statusCode === 101) return
      statusByUrl.set(request.url, statusCode)
    })
    app.get('/:name', { websocketHandler: echo })
  })
  for (const [path, status] of [['/storing', 101], ['/skipping', 426]] as const) {
    await connect(t, url(path))
    t.equal((await app.inject(path)).statusCode, status, path)
  }
})

void t.test('AsyncAPI describes `zod/mini` only with the advised conversion', async (t) => {
  const [, advice] = /`(\{ \.\.\.z\.toJSON.*)`/.exec(readPage('docs/guides/asyncapi.md')) ?? []
  // eslint-disable-next-line no-new-func -- the code is that of the guide
  const convert = new Function('z', 'schema', `return ${advice}`)
  const receive = mini.object({ text: mini.string() })
  const startWith = (options: object) => startServer(t, async (app) => {
    app.setValidatorCompiler(validatorCompiler)
    await app.register(asyncapi, options)
    addUntyped(app, {
      '/': { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }
    })
  })
  await t.rejects(startWith({}), { code: 'FST_WEBSOCK_UNDESCRIBABLE' })
  const { app } = await startWith({
    transform: ({ schema, url }: any) =>
      ({ url, schema: { websocket: { receive: convert(mini, schema.websocket.receive) } } })
  })
  t.match(JSON.stringify(app.asyncapi()), '"text":{"type":"string"}')
})
