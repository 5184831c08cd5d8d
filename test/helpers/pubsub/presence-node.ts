import Fastify from 'fastify'
import type websock from '../../../src/index.ts'
import type { Engine } from '../../../src/index.ts'
import type { Teardown } from '../server.ts'

/** Enough for a snapshot of several parts. */
export const USERS = 1000

/** Starts an app that counts the snapshot parts which its engine receives. */
export async function startPresenceNode (t: Teardown, plugin: typeof websock, engine: Engine) {
  let snapshotParts = 0
  const start = engine.start.bind(engine)
  engine.start = (listener) => {
    const receive = listener.receive.bind(listener)
    listener.receive = (topic, payload) => {
      if (Buffer.from(payload).includes('"type":"part"')) snapshotParts++
      receive(topic, payload)
    }
    return start(listener)
  }
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(plugin, { engine })
  await app.websock.engineReady()
  return {
    websock: app.websock,
    snapshotParts: () => snapshotParts,
    count: () => app.websock.presence('room').length,
    trackUsers: () => {
      for (let user = 0; user < USERS; user++) app.websock.track('room', `user ${user}`)
    }
  }
}
