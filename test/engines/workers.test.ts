import Fastify from 'fastify'
import t from 'tap'
import websock from '../../src/index.ts'
import { readNumbers, join, room, startRooms } from '../helpers/pubsub/kept-rooms.ts'
import { until } from '../helpers/until.ts'
import { ENGINE_KINDS } from './kinds.ts'

// Each test has its own broker.
t.jobs = 4

for (const { name, skip, start } of ENGINE_KINDS) {
  void t.test(`${name}: a worker that only broadcasts and closes loses nothing`, {
    skip
  }, async (t) => {
    const createEngine = await start(t)
    const server = await startRooms(t, { engine: await createEngine() })
    const infos: unknown[] = []
    server.app.websock.subscribe('plain', { handleInfo: (info) => { infos.push(info) } })
    const client = await join(t, server, '/rooms/a')
    await server.app.websock.engineReady()

    const worker = Fastify()
    await worker.register(websock, { engine: await createEngine() })
    worker.websock.publish('plain', 'hello')
    void worker.websock.broadcast(room('a'), { event: 'said', n: 1 })
    await worker.close()

    t.strictSame(await readNumbers(client, 1), [1])
    await until(() => infos.length > 0, 'the publication arrives')
    t.strictSame(infos, ['hello'])
  })
}
