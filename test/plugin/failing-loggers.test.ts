import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { ask, endAfter } from '../helpers/client.ts'
import { startNode } from '../helpers/pubsub/cluster.ts'
import { startRoute } from '../helpers/server.ts'

const trap = (): never => { throw new Error('trap') }
const proxy = new Proxy({}, { get: trap, ownKeys: trap, getPrototypeOf: trap })

/** Thrown values that cannot be read. */
const UNREADABLE = Object.entries<unknown>({
  'an error whose message throws': Object.defineProperty(new Error('x'), 'message', { get: trap }),
  'a function whose toString throws': Object.assign(() => {}, { toString: trap }),
  'a proxy that throws': proxy,
  'a proxy of a function that throws': new Proxy(() => {}, { get: trap }),
  undefined
})

/** Returns the options of an app whose logger calls `write` for each log entry of the library. */
function withLogger (write: () => unknown, child = (_bindings: object): void => {}): object {
  // Ignore Fastify's own log entries.
  const line = (_fields: unknown, text?: string): unknown =>
    /engine|listener|websocket/.test(String(text)) ? write() : undefined
  const names = ['fatal', 'debug', 'trace', 'silent']
  const logger = {
    ...Object.fromEntries(names.map((name) => [name, () => {}])),
    level: 'info',
    error: line,
    warn: line,
    info: line,
    child: (bindings: object) => { child(bindings); return logger }
  }
  return { logger: undefined, loggerInstance: logger }
}

const withSerializer = (err: (error: any) => any): object =>
  ({ logger: { level: 'warn', serializers: { err }, stream: { write () {} } } })

const LOGGERS: Readonly<Record<string, () => object>> = {
  'a logger that throws': () => withLogger(trap),
  'a logger that rejects': () => withLogger(async () => trap()),
  // Only for children that the library creates. Fastify creates one for each request too.
  'child() that throws': () =>
    withLogger(() => {}, (bindings) => { if ('websocket' in bindings) trap() }),
  'a serializer that throws': () => withSerializer(trap),
  'a serializer that reads a missing property': () =>
    withSerializer((error) => ({ code: error.cause.code }))
}

for (const [name, fastify] of Object.entries(LOGGERS)) {
  void t.test(`with ${name}, a failure does not stop other callbacks`, async (t) => {
    const network = new MemoryNetwork()
    const engine = network.createEngine()
    const { app, url } = await startRoute(t, {
      handleIn: ({ data }, _state, ws) => {
        const [what, thrown] = UNREADABLE[Number(data)] ?? []
        if (what !== undefined) throw thrown
        return ws.push(data)
      }
    }, {}, { websock: { engine }, fastify: fastify() as never })
    const { websock } = app
    const received: unknown[] = []
    for (const [what, thrown] of UNREADABLE) {
      websock.subscribe(what, {
        handleInfo: () => { throw thrown },
        handlePresence: () => { throw thrown }
      })
      websock.subscribe(what, { handleInfo: async () => { throw thrown } })
      websock.subscribe(what, { handleInfo: (info) => { received.push(info) } })
      websock.publish(what, `${what} 1`)
      websock.track(what, 'key')
      websock.publish(what, `${what} 2`)
    }
    t.strictSame(received, UNREADABLE.flatMap(([what]) => [`${what} 1`, `${what} 2`]))
    network.goDown(engine, proxy)
    network.goUp(engine)
    for (const [index] of UNREADABLE.entries()) {
      t.equal((await endAfter(t, url('/'), `${index}`)).code, 1011)
    }
    t.equal(await ask(t, url('/'), 'still here'), 'still here')
  })
}

void t.test('a log entry with an unreadable error is still logged', async (t) => {
  const node = await startNode(t, undefined)
  node.app.websock.subscribe('r', { handleInfo: () => { throw UNREADABLE[0]?.[1] } })
  node.app.websock.publish('r', 1)
  const lines = node.logs.filter(({ msg }) => msg === 'a listener of a topic failed')
  t.match(lines, [{ level: 50, problem: 'Error: (cannot be read)' }])
})
