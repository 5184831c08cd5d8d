// Runs the adapter for graphql-ws as it is published, with that library's client.
import { EventEmitter, on } from 'node:events'
import { buildSchema } from 'graphql'
import { createClient, makeServer, type ServerOptions } from 'graphql-ws'
import type { Test } from 'tap'
import { WebSocket } from 'ws'
import type { WebsockOptions } from '../../../src/index.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import { FLOOD_BYTES, untilStalled } from '../../helpers/stalled-client.ts'
import { until } from '../../helpers/until.ts'
import { startPublishedRoute } from '../published-route.ts'

const ADAPTER = findCodeBlock('example/recipes/adapters.md', 'graphql.opened')
const ROW = 'x'.repeat(256 * 1024)
const ROWS = FLOOD_BYTES / ROW.length

const schema = buildSchema(`
  type Query { report (length: Int!): String }
  type Subscription { rows: String, news: String }
`)

interface Setup {
  readonly hooks?: Pick<ServerOptions, 'onDisconnect'>
  readonly websock?: WebsockOptions
}

async function start (t: Test, listen: Listen, { hooks, websock }: Setup = {}) {
  const cursor = { isOpen: false, rowsRead: 0 }
  async function * rows () {
    cursor.isOpen = true
    try {
      for (; cursor.rowsRead < ROWS; cursor.rowsRead++) yield { rows: ROW }
    } finally {
      cursor.isOpen = false
    }
  }
  const events = new EventEmitter()
  const roots = {
    query: { report: ({ length }: { length: number }) => 'x'.repeat(length) },
    subscription: { rows, news: () => on(events, 'news') }
  }
  const graphql = makeServer({ schema, roots, ...hooks })
  const server = await startPublishedRoute(t, listen, ADAPTER, { graphql }, websock)
  return { ...server, cursor, events, client: await openClient(t, server.url) }
}

async function openClient (t: Test, url: string) {
  // Each operation reports a close as its outcome.
  const onNonLazyError = (): void => {}
  const client =
    createClient({ url, webSocketImpl: WebSocket, lazy: false, retryAttempts: 0, onNonLazyError })
  const socket =
    await new Promise<unknown>((resolve) => client.on('connected', resolve)) as WebSocket
  t.teardown(() => socket.terminate())

  /** The outcome has the length of each result, followed by `complete` or the close code. */
  function run (query: string) {
    const lengths: number[] = []
    let cancel!: () => void
    const outcome = new Promise<unknown[]>((resolve) => {
      cancel = client.subscribe<Record<string, string>>({ query }, {
        next: ({ data }) => lengths.push(Object.values(data!)[0]!.length),
        error: (error) => resolve([...lengths, (error as { code?: number }).code ?? error]),
        complete: () => resolve([...lengths, 'complete'])
      })
    })
    return { outcome, cancel }
  }
  return { socket, run, report: (length: number) => run(`{ report (length: ${length}) }`).outcome }
}

async function startWithStalledClient (t: Test, listen: Listen) {
  const server = await start(t, listen)
  server.client.socket.pause()
  const subscription = server.client.run('subscription { rows }')
  await untilStalled(server.app, () => server.cursor.isOpen)
  return { ...server, subscription }
}

test('a result above maxBufferedBytes completes, beside a small one', async (t, listen) => {
  const { client, logs } = await start(t, listen)
  const outcomes = await Promise.all([8_000_000, 5].map(client.report))
  t.strictSame([outcomes, logs], [[[8_000_000, 'complete'], [5, 'complete']], []])
})

test('several large results complete if maxBufferedBytes is above their sum', async (t, listen) => {
  const { client } = await start(t, listen, { websock: { maxBufferedBytes: 6_100_000 } })
  const outcomes = await Promise.all(Array(3).fill(2_000_000).map(client.report))
  t.strictSame(outcomes, Array(3).fill([2_000_000, 'complete']))
})

test('a message above maxTasks closes the connection instead of hanging', async (t, listen) => {
  const { client } = await start(t, listen, { websock: { maxTasks: 2 } })
  const outcomes = Array.from({ length: 3 }, () => client.run('subscription { news }').outcome)
  t.strictSame(await Promise.all(outcomes), Array(3).fill([1011]))
})

test('a client that stalls pauses only its subscription, and loses nothing', async (t, listen) => {
  const { url, client, subscription, logs } = await startWithStalledClient(t, listen)
  const other = await openClient(t, url)
  t.strictSame(await other.report(5), [5, 'complete'])
  client.socket.resume()
  t.strictSame(await subscription.outcome, [...Array(ROWS).fill(ROW.length), 'complete'])
  t.strictSame(logs, [])
})

test('a client that stalls can cancel', async (t, listen) => {
  const { client, cursor, subscription } = await startWithStalledClient(t, listen)
  subscription.cancel()
  await until(() => !cursor.isOpen)
  t.ok(cursor.rowsRead < ROWS)
  client.socket.resume()
  t.strictSame(await client.report(5), [5, 'complete'])
})

test('a stalled client that drops ends its subscription', async (t, listen) => {
  const { client, cursor, logs, untilAllClosed } = await startWithStalledClient(t, listen)
  client.socket.terminate()
  await untilAllClosed()
  t.strictSame([cursor.isOpen, logs], [false, []])
})

test('a shutdown ends a subscription with 1012, not as complete', async (t, listen, clock) => {
  const { app, client, events, logs } = await start(t, listen)
  const { outcome } = client.run('subscription { news }')
  await until(() => events.listenerCount('news') === 1)
  const closed = app.close()
  await pass(clock, 2600)
  t.strictSame(await outcome, [1012])
  await clock.runUntilSettled(closed)
  t.strictSame([events.listenerCount('news'), logs], [0, []])
})

test('a cleanup that fails is logged', async (t, listen) => {
  const hooks = { onDisconnect () { throw new Error('the database has restarted') } }
  const { client, logs } = await start(t, listen, { hooks })
  client.socket.close(1000)
  await until(() => logs.length > 0)
  t.strictSame(logs.map(({ err }) => err?.message), ['the database has restarted'])
})
