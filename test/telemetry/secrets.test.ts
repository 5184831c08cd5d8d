// What Sentry, OpenTelemetry and Fastify's log record of a client that logs in.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { ROOT } from '../helpers/manual/pages.ts'

const TOKEN = 'token-of-ann'

/** Each defines `instrument(app)`, `report(error)` and `collect()`. */
const RECORDERS: Record<string, string> = {
  Sentry: `
const Sentry = await import('@sentry/node')
const items = []
Sentry.init({
  dsn: 'http://key@127.0.0.1/1',
  tracesSampleRate: 1,
  transport: () => ({
    async send ([, sent]) {
      items.push(...sent)
      return {}
    },
    flush: async () => true
  })
})
const instrument = () => {}
const report = (error) => Sentry.captureException(error)
async function collect () {
  await Sentry.close()
  return items
}`,
  OpenTelemetry: `
const { FastifyOtelInstrumentation } = await import('@fastify/otel')
const sdk = await import('@opentelemetry/sdk-trace')
const exporter = new sdk.InMemorySpanExporter()
const provider = new sdk.TracerProvider({
  spanProcessors: [new sdk.SimpleSpanProcessor({ exporter })]
})
async function instrument (app) {
  const otel = new FastifyOtelInstrumentation()
  otel.setTracerProvider(provider)
  await app.register(otel.plugin())
}
function report (error) {
  provider.getTracer('app').startSpan(error.message).end()
}
async function collect () {
  await provider.forceFlush()
  return exporter.getFinishedSpans().map(({ name, attributes, events }) =>
    ({ name, attributes, events }))
}`
}

// The SDKs patch Node's modules, so this runs in a process of its own, and so do its clients.
const PROGRAM = `
const { subscribe } = await import('node:diagnostics_channel')
const { once } = await import('node:events')
const { get } = await import('node:http')
const { connect: connectHttp2 } = await import('node:http2')
const { default: Fastify } = await import('fastify')
const { default: websock, createProcedure } = await import('fastify-websock')
const { connect, createApi } = await import('fastify-websock/client')
const { PollingWebSocket } = await import('fastify-websock/client/polling')
const { WebSocket: NodeWebSocket } = await import('ws')

const token = process.env.TOKEN
const log = []
const app = Fastify({ logger: { level: 'trace', stream: { write: (entry) => log.push(entry) } } })
await instrument(app)
subscribe('fastify-websock:callback:failed', ({ error }) => report(error))
await app.register(websock)
const fail = createProcedure().query({
  input: { type: 'string' },
  handler (name) { throw new Error('failed over ' + name) }
})
app.get('/ws', {
  websocketOptions: { longPolling: true },
  websocketHandler: {
    async init (_args, ws) {
      await ws.authenticate((given) => {
        report(new Error('reported while the token is in the headers'))
        return given === token ? { sub: 'ann', exp: Infinity } : undefined
      })
    },
    procedures: { fail }
  }
})
const url = await app.listen({ port: 0, host: '127.0.0.1' }) + '/ws'

const sessions = new Set()
const { fetch: realFetch } = globalThis
globalThis.fetch = (address, options) => {
  const [command, session] = Buffer.from(options.body).toString().split(' ')
  if (command === 'poll') sessions.add(session)
  return realFetch(address, options)
}
const classes = { polling: PollingWebSocket, ws: NodeWebSocket, undici: WebSocket }
for (const [name, WebSocket] of Object.entries(classes)) {
  const auth = { user: 'ann', getToken: () => token }
  const client = connect(url.replace('http', 'ws'), { WebSocket, auth })
  await createApi(client).fail(name).catch(report)
  client.close()
}

// A handshake, as a proxy that drops its Upgrade header forwards it.
const headers = { 'sec-websocket-protocol': 'chat, websock-user.ann, websock-token.' + token }
const [response] = await once(get(url, { headers, agent: false }), 'response')
await once(response.resume(), 'end')

const http2App = Fastify({ http2: true })
await http2App.register(websock)
const session = connectHttp2(await http2App.listen({ port: 0, host: '127.0.0.1' }))
await once(session.request({ ':path': '/ws', ...headers }).resume(), 'end')
session.close()
await http2App.close()

await app.close()
const recorded = JSON.stringify(await collect())
console.log(JSON.stringify({ recorded, log: log.join(''), sessions: [...sessions] }))
`

for (const [name, recorder] of Object.entries(RECORDERS)) {
  void t.test(`neither ${name} nor the log has a token or a session's secret`, async (t) => {
    const options = { cwd: ROOT, env: { PATH: process.env['PATH'], TOKEN }, timeout: 100_000 }
    const args = ['--input-type=module', '--eval', recorder + PROGRAM]
    const { stdout } = await promisify(execFile)(process.execPath, args, options)
    const { recorded, log, sessions } = JSON.parse(stdout)
    t.equal(sessions.length, 1)
    for (const text of [recorded, log]) {
      for (const expected of ['failed over polling', 'failed over ws', '/ws']) {
        t.ok(text.includes(expected), `it has ${expected}`)
      }
      t.strictSame([TOKEN, ...sessions].filter((secret) => text.includes(secret)), [])
    }
  })
}
