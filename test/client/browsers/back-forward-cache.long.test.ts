// A page in Chromium's back/forward cache must not keep its connection.
import { resolve } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { visit, withCache } from '../../helpers/browser/cached-page.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const SCRIPT = `
import { connect } from './src/client/index.ts'

const url = (name) => \`ws://\${location.host}/ws/\${name}\`
const client = connect(url('kept'), { shouldReconnect: () => false })
const closedClient = connect(url('closed'))

addEventListener('pagehide', () => {
  client.send('goodbye')
  closedClient.close()
})
addEventListener('pageshow', ({ persisted }) => {
  if (persisted) client.send(\`restored, the other is \${closedClient.getSnapshot().status}\`)
})
`

function buildPage (): string {
  const { outputFiles: [script] } = buildSync({
    stdin: { contents: SCRIPT, resolveDir: resolve(import.meta.dirname, '../../..') },
    bundle: true,
    write: false
  })
  return `<!doctype html><script>${script?.text}</script>`
}

void t.test(
  'disconnects when the user leaves the page, and reconnects when they come back',
  { skip: skipWithout('chromium'), timeout: 300_000 },
  (t) => withCache(async () => {
    const received: unknown[] = []
    const { app, port } = await startServer(t, (app) => {
      app.get('/', (_request, reply) => reply.type('text/html').send(buildPage()))
      app.get('/other', (_request, reply) => reply.type('text/html').send('Another page'))
      app.get('/ws/:name', {
        websocketHandler: {
          init ({ request }, ws) { ws.track('lobby', request.url) },
          handleIn ({ data }) { received.push(JSON.parse(String(data))) }
        }
      })
    })
    const online = (): string[] => app.websock.presence('lobby').map(({ key }) => key)

    const { leaveFor, goBack } = await visit(t, `http://127.0.0.1:${port}/`)
    await until(() => online().length === 2)
    await leaveFor('/other')
    await until(() => online().length === 0)
    t.strictSame(received, ['goodbye'])

    await goBack()
    await until(() => received.length === 2)
    t.equal(received[1], 'restored, the other is closed')
    t.strictSame(online(), ['/ws/kept'])
  })
)
