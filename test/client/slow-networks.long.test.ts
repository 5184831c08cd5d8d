// Real slow links, paused servers and rate limits must not end a healthy connection.
import { once } from 'node:events'
import { connect as connectTcp, createServer, type AddressInfo } from 'node:net'
import t from 'tap'
import { typed, type WebsockOptions } from '../../src/index.ts'
import { readPage } from '../docs/pages.ts'
import { startRoute, startUntyped, type Teardown } from '../helpers/server.ts'
import { connect, defer, startScripted, until, type Message } from './helpers.ts'

/** Returns the first options of the plugin or of a route that a page shows in several lines. */
function optionsOf (page: string): WebsockOptions {
  const [, literal] = /(?:register\(websock, |websocketOptions: )(\{\n[^]*?\n( *)\})(?=,?\)?\n)/
    .exec(readPage(page)) ?? []
  // eslint-disable-next-line no-new-func -- an object literal from our own docs
  return new Function(`return ${literal}`)() as WebsockOptions
}

/** Starts a proxy that carries this many bytes per millisecond in each direction. */
async function startSlowProxy (t: Teardown, port: number, bytesPerMs: number): Promise<string> {
  const server = createServer({ highWaterMark: 65_536 }, (client) => {
    const target = connectTcp(port, '127.0.0.1')
    for (const [from, to] of [[client, target], [target, client]] as const) {
      from.on('data', (bytes) => {
        to.write(bytes)
        from.pause()
        setTimeout(() => from.resume(), bytes.length / bytesPerMs)
      })
    }
    for (const socket of [client, target]) {
      socket.on('error', () => {}).on('close', () => {
        client.destroy()
        target.destroy()
      })
    }
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

for (const page of ['docs/deployment/security.md', 'docs/deployment/graceful-shutdown.md']) {
  void t.test(`a backlog needs one connection with the options of ${page}`, async (t) => {
    const websock = optionsOf(page)
    t.ok(Object.keys(websock).length > 0)
    const received: number[] = []
    let connections = 0
    const server = await startUntyped(t, {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        init () { connections++ },
        handleIn ({ n, ref }, _state, ws) {
          received.push(n)
          if (ref) return ws.push({ ref })
        }
      }
    }, { websock })

    const client = connect(t, server.url('/'))
    for (let n = 0; n < 130; n++) client.send({ event: 'reading', n, text: 'x'.repeat(400) })
    await client.request({ event: 'last', n: 130 }, { timeoutMs: 60_000 })
    t.strictSame(received, [...Array(131).keys()])
    t.equal(connections, 1)
  })
}

void t.test('a server that has paused reading does not count as dead', async (t) => {
  const { url } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      ws.pause()
      ws.postAfter('resume', 3000)
    },
    handleInfo (_info, _state, ws) {
      ws.resume()
      return ws.push('{"event":"resumed"}')
    }
  }, { heartbeatIntervalMs: 1000 })
  const client = connect(t, url('/'), { ping: { intervalMs: 50, timeoutMs: 1500 } })
  const resumed = defer<Message>('message')
  client.on('resumed', resumed.resolve)
  await until(client, 'open')
  // A paused server sends pongs only to a client that has pinged before.
  client.wake()
  client.send({ event: 'pause' })
  await resumed.promise
  t.equal(client.getSnapshot().status, 'open')
})

void t.test('a ping that waits behind an upload does not time out', async (t) => {
  const server = await startScripted(t)
  const url = await startSlowProxy(t, server.port, 5000)
  const client = connect(t, url, {
    ping: { message: () => ({ event: 'ask' }), intervalMs: 100, timeoutMs: 300 }
  })
  await until(client, 'open')
  // 6 MB at 5 MB per second.
  for (let n = 0; n < 6; n++) client.send({ event: 'n', n, text: 'x'.repeat(1_000_000) })
  await client.request({ event: 'ask', n: 6 }, { timeoutMs: 60_000 })
  t.equal(server.upgrades, 1)
})

void t.test('a download that outlasts the ping timeout arrives eventually', async (t) => {
  const server = await startScripted(t, ({ socket }) =>
    socket.send(JSON.stringify({ event: 'snapshot', text: 'x'.repeat(2_000_000) })))
  const url = await startSlowProxy(t, server.port, 5000)
  const ping = { message: () => ({ event: 'ask' }), intervalMs: 50, timeoutMs: 50 }
  const client = connect(t, url, { ping })
  const snapshot = defer<Message>('snapshot')
  client.on('snapshot', snapshot.resolve)
  await snapshot.promise
  t.ok(server.upgrades > 1)
})
