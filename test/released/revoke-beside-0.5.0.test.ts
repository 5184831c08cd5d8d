import Fastify from 'fastify'
import t, { type Test } from 'tap'
import { skipWithoutLocal as skip } from '../engines/local-nodes.ts'
import { createFolder } from '../helpers/brokers.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// A node of 0.5.0 runs beside two nodes of today's source.

const OLD = loadRelease(t, '32e6d61e')
const NEW = loadCurrent()
const KEEP = { messages: 10, ms: 60_000 }
const NEEDS_UPGRADE = {
  code: 'FST_WEBSOCK_UNCONFIRMED', message: /trying again cannot help until that node is upgraded/
}

/** Starts a node whose clients can join a room. Any info on its topic unsubscribes them. */
async function startNode (t: Test, release: Release, folder: string) {
  const warnings: string[] = []
  const stream = { write: (line: string) => { warnings.push(JSON.parse(line).msg) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(release.default, { engine: release.localEngine(folder) })
  const { typed, topic } = release
  app.get('/', {
    schema: { websocket: { receive: typed(), send: typed(), joins: { open: typed() } } },
    websocketHandler: {
      on: {
        event: {
          async open (_message: unknown, _state: unknown, ws: any) {
            ws.subscribe('room')
            await ws.follow(topic('log', { keep: KEEP }))
            await ws.subscriptionReady('room')
            return ws.reply(null)
          }
        }
      },
      handleInfo: (_info: unknown, _state: unknown, ws: any) => ws.unsubscribe('room')
    }
  } as never)
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  const client = await connect(t, url)
  const join = () => client.askJson({ event: 'open', ref: 1 })
  return { app, websock: app.websock, warnings, client, join }
}

void t.test('revoke and endJoins during a rolling upgrade from 0.5.0', { skip }, async (t) => {
  const folder = createFolder(t)
  const [sender, other, old] = await Promise.all([
    startNode(t, NEW, folder), startNode(t, NEW, folder), startNode(t, OLD, folder)
  ])
  const { websock } = sender
  await until(() => [sender, other, old].every((node) => node.websock.stats().presence.nodes === 3))
  await old.join()

  for (const [call, statusCode] of [['revoke', 403], ['endJoins', 410]] as const) {
    await t.test(`${call} acts on the new nodes, and then rejects`, async (t) => {
      await Promise.all([sender.join(), other.join()])
      await t.rejects(websock[call]('room'), NEEDS_UPGRADE)
      for (const { client } of [sender, other]) {
        t.match(await client.nextJson(), { $ended: 1, error: { statusCode } })
      }
      websock.broadcast('room', { after: call })
      t.match(await old.client.nextJson(), { after: call }, 'the old node keeps its subscriber')
    })
  }

  await t.test('the end of a kept topic does not concern the old node', async (t) => {
    const log = NEW.topic('log', { keep: KEEP })
    await t.resolves(websock.endJoins(log))
    await websock.broadcast(log, { after: 'the end' })
    t.match(await old.client.nextJson(), { after: 'the end' })
  })

  await t.test('the old node has logged one warning', async (t) => {
    t.strictSame(old.warnings.filter((text) => text.includes('dropped')), [
      'bytes from the broker was dropped; this is logged once'
    ])
  })

  await t.test('an info that unsubscribes still revokes on the old node', async (t) => {
    websock.publish('room', 'removed')
    t.match(await old.client.nextJson(), { $ended: 1, error: { statusCode: 403 } })
  })

  await t.test('revoke resolves once the old node has shut down', async (t) => {
    await old.app.close()
    await until(() => websock.stats().presence.nodes === 2)
    await t.resolves(websock.revoke('room'))
  })
})
