import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { transformSync } from 'esbuild'
import t from 'tap'
import { readPage, ROOT } from '../helpers/manual/pages.ts'

// The SDK patches Node's modules, so it runs in a process of its own. Its transport keeps the
// events in memory.
const PROGRAM = `
const events = []
Sentry.init({
  dsn: 'http://key@127.0.0.1/1',
  transport: () => ({
    async send ([, items]) {
      events.push(...items.filter(([{ type }]) => type === 'event').map(([, event]) => event))
      return {}
    },
    flush: async () => true
  })
})
const { once } = await import('node:events')
const { default: Fastify } = await import('fastify')
const { default: websock, createProcedure } = await import('fastify-websock')
const { WebSocket } = await import('ws')

const app = Fastify()
reportToSentry(app)
app.addHook('preHandler', async ({ query }) => {
  if (query.user) Sentry.setUser({ id: query.user })
})
await app.register(websock)
app.get('/messages', {
  websocketHandler: {
    init ({ query }) {
      if (query.late) Sentry.setUser({ id: query.late })
    },
    handleIn ({ data }, _state, ws) {
      if (data === 'callback') throw new Error(data)
      if (data === 'task') ws.run(async () => { throw new Error(data) })
      else ws.postAfter(data, 1)
    },
    handleInfo (info) { throw new Error(info) }
  }
})
const buy = createProcedure().mutation({ handler () { throw new Error('procedure') } })
app.get('/calls', { websocketHandler: { procedures: { buy } } })
app.get('/http', async () => Sentry.captureException(new Error('http')))
const address = await app.listen({ port: 0, host: '127.0.0.1' })

async function open (path) {
  const socket = new WebSocket(address.replace('http', 'ws') + path)
  await once(socket, 'open')
  return socket
}
const senders = [
  [await open('/messages?user=ann'), 'callback', 'close'],
  [await open('/messages?user=bob'), 'task', 'close'],
  [await open('/messages?late=cat'), 'timer', 'close'],
  [await open('/calls?user=dan'), '{"$call":"buy","ref":"1"}', 'message']
]
await open('/messages?user=eve')
for (const [socket, message, outcome] of senders) {
  socket.send(message)
  await once(socket, outcome)
}
await (await fetch(address + '/http')).text()
await app.close()
await Sentry.close()
console.log(JSON.stringify(events.map(({ exception, user, tags }) =>
  [exception.values[0].value, { user: user?.id ?? 'nobody', ...tags }])))
`

const [, RECIPE = ''] = /```ts\n([^]*?)```/.exec(readPage('example/recipes/sentry.md')) ?? []

/** Runs the program after a recipe. Returns the user and the tags of each error, by its message. */
async function runWith (recipe: string): Promise<Record<string, { user: string }>> {
  const source = transformSync(recipe, { loader: 'ts' }).code + PROGRAM
  const options = { cwd: ROOT, env: { PATH: process.env['PATH'] }, timeout: 100_000 }
  const args = ['--input-type=module', '--eval', source]
  const { stdout } = await promisify(execFile)(process.execPath, args, options)
  return Object.fromEntries(JSON.parse(stdout))
}

void t.test('Sentry files each error under the user of its connection', async (t) => {
  t.strictSame(await runWith(RECIPE), {
    callback: { user: 'ann', route: '/messages', callback: 'handleIn' },
    task: { user: 'bob', route: '/messages', callback: 'ws.run' },
    timer: { user: 'cat', route: '/messages', callback: 'handleInfo' },
    procedure: { user: 'dan', route: '/calls', callback: 'procedure', procedure: 'buy' },
    http: { user: 'nobody' }
  })
})

void t.test('without the isolation scope, it blames the user who connected last', async (t) => {
  const errors = await runWith(RECIPE.replace('Sentry.withIsolationScope(() => done())', 'done()'))
  t.strictSame([errors['callback']?.user, errors['http']?.user], ['eve', 'eve'])
})
