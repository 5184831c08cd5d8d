import type { Test } from 'tap'
import { topic, typed, type Engine, type Keep } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { join, readNumbers, send, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import type { CreateEngine } from '../../helpers/pubsub/two-nodes.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'

/** Starts a node that declares the topic `news` with this `keep`. A new client gets 5 messages. */
export async function startNews (t: Teardown, engine: Engine, keep: Keep) {
  const news = topic<{ Message: Said }>('news', { keep })
  const server = await startServer(t, (app) => {
    app.get('/', {
      schema: { querystring: typed<{ since: string }>(), websocket: { send } },
      websocketHandler: {
        async init ({ query }, ws) {
          return ws.push({ event: 'joined', ...await ws.follow(news, query.since, { last: 5 }) })
        }
      }
    })
  }, { websock: { engine } })
  await server.app.websock.engineReady()
  return {
    follow: (since = '') => join(t, server, `/?since=${since}`),
    emit: (numbers: readonly number[], text?: string) => Promise.all(numbers.map((n) =>
      server.app.websock.broadcast(news, { event: 'said', n, text })))
  }
}

/** Tests that a node with a smaller `keep.messages` limits only its own replays. */
export async function testSmallerKeep (t: Test, createEngine: CreateEngine): Promise<void> {
  const ms = 3_600_000
  const [writer, reader] = await Promise.all([
    startNews(t, await createEngine(), { messages: 100, ms }),
    startNews(t, await createEngine(), { messages: 5, ms })
  ])
  const positions = await writer.emit(countUp(50))
  t.equal((await reader.follow(positions[43])).joined.recovered, false, 'six behind, no cache')
  t.strictSame(await readNumbers(await reader.follow(), 5), [45, 46, 47, 48, 49])
  t.equal((await reader.follow(positions[43])).joined.recovered, false, 'six behind, cached')
  t.equal((await reader.follow(positions[44])).joined.recovered, true, 'five behind')
  const client = await writer.follow(positions[0])
  t.equal(client.joined.recovered, true, 'the reader has deleted nothing')
  t.strictSame(await readNumbers(client, 49), countUp(50).slice(1))
}
