// With `compress`, limits apply to the compressed size, so a client that reads is never "slow".
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { WebsocketOptions } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startRoute, type Handler, type Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const textOf = (n: unknown, length = 100_000): string => `${String(n)}:`.padEnd(length, 'abcdefgh')
const countUp = (length: number): number[] => Array.from({ length }, (_none, n) => n)
const numbersOf = ({ received }: Client): number[] => received.map((text) => parseInt(String(text)))

async function start (t: Teardown, handler: Handler = {}, options: WebsocketOptions = {}) {
  let hasEnded = false
  let close = (_code: number): void => {}
  const { app, url } = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('feed')
      close = (code) => ws.close(code)
    },
    handleInfo: (n, _state, ws) => ws.push(textOf(n)),
    terminate () { hasEnded = true },
    ...handler
  }, { compress: true, ...options })
  const client = await connect(t, url('/'), { perMessageDeflate: true })
  const publish = async (count: number, perTurn: number, toInfo = (n: number): unknown => n) => {
    for (const n of countUp(count)) {
      app.websock.publish('feed', toInfo(n))
      if ((n + 1) % perTurn === 0) await nextTurn()
    }
  }
  const receive = async (count: number): Promise<number[]> => {
    await until(() => client.received.length === count || hasEnded)
    return numbersOf(client)
  }
  return { app, client, publish, receive, close }
}

void t.test('a burst of infos is sent before a shutdown', async (t) => {
  const { app, client, publish } = await start(t)
  await publish(40, 40)
  await app.close()
  await client.closed
  t.strictSame(numbersOf(client), countUp(40))
})

void t.test('a burst of infos is sent before a later ws.close', async (t) => {
  const { client, publish, close } = await start(t)
  await publish(40, 40)
  await nextTurn()
  close(4000)
  t.equal((await client.closed).code, 4000)
  t.strictSame(numbersOf(client), countUp(40))
})

void t.test('every message that precedes the client\'s close frame gets its reply', async (t) => {
  const { client } = await start(t, { handleIn: ({ data }, _state, ws) => ws.push(textOf(data)) })
  for (const n of countUp(40)) client.socket.send(String(n))
  client.socket.close(1000)
  await client.closed
  t.strictSame(numbersOf(client), countUp(40))
})

void t.test('a feed of large infos does not close the connection', async (t) => {
  const { publish, receive } = await start(t, {
    handleInfo: (text, _state, ws) => ws.push(text as string)
  }, { maxBufferedBytes: 128 * 1024, maxMailboxBytes: 128 * 1024 })
  await publish(150, 15, (n) => textOf(n, 50_000))
  t.strictSame(await receive(150), countUp(150))
})

const FEEDS: WebsocketOptions[] = [{}, { infoOverflow: 'drop' }, { slowPeer: 'wait' }]
for (const options of FEEDS) {
  void t.test(`a feed does not fill the mailbox: ${JSON.stringify(options)}`, async (t) => {
    const { app, publish, receive } = await start(t, {}, { maxMailboxInfos: 32, ...options })
    await publish(100, 20)
    await turns()
    t.equal(app.websock.stats().routes['/']?.callbacks.handleInfo?.calls, 100)
    t.strictSame(await receive(100), countUp(100))
  })
}

void t.test('ws.bufferedBytes counts messages at their compressed size', async (t) => {
  const { client } = await start(t, {
    handleIn (_message, _state, ws) {
      for (const n of countUp(10)) if (ws.bufferedBytes < 256_000) ws.send(textOf(n))
      ws.close()
    }
  })
  client.socket.send('start')
  await client.closed
  t.strictSame(numbersOf(client), countUp(10))
})
