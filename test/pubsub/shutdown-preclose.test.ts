import { once } from 'node:events'
import { request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import websock, { type Engine, type EngineLog } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { buildApp } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import { LOG } from './live-views.ts'

for (const [kind, topic] of Object.entries({ plain: 'board', kept: LOG })) {
  void t.test(`a ${kind} broadcast is sent before a preClose hook ends a request`, async (t) => {
    const inner = new MemoryNetwork({ log: true }).createEngine()
    const log = inner.log as EngineLog
    const events: string[] = []
    const slowly = async <T>(call: () => T): Promise<Awaited<T>> => {
      for (let i = 0; i < 20; i++) await turns()
      const result = await call()
      events.push('sent')
      return result
    }
    const appendOnce: NonNullable<typeof log.appendOnce> =
      (...args) => slowly(() => log.appendOnce!(...args))
    const engine: Engine = {
      ...inner,
      publish: (name, payload) => name === 't:board'
        ? slowly(() => inner.publish(name, payload))
        : inner.publish(name, payload),
      log: { ...log, appendOnce }
    }
    const { app } = buildApp(t)
    await app.register(websock, { engine })
    let stream: ServerResponse | undefined
    app.get('/events', (_request, reply) => {
      stream = reply.hijack().raw
      stream.flushHeaders()
    })
    // Here an app closes the broker's client, too.
    app.addHook('preClose', async () => {
      events.push('preClose')
      stream?.end()
    })
    await app.listen({ host: '127.0.0.1', port: 0 })
    await until(() => app.websock.ready())
    const { port } = app.server.address() as AddressInfo
    const sent = request({ host: '127.0.0.1', port, path: '/events', agent: false }).end()
    const [response] = await once(sent, 'response')
    response.resume()

    void app.websock.broadcast(topic as typeof LOG, { n: 1 })
    await app.close()
    t.strictSame(events, ['sent', 'preClose'])
  })
}
