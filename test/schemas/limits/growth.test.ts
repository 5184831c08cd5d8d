// Needs its own process: it wraps methods of `Map` and `Array`, which slows all later code.
//
// The work for a deep value grows linearly, or else no faster than in a REST route with the same
// schema. Work is the number of calls of a schema's callback, plus the reads of the value and of
// the collections in `countReads`.
//
// These combinations are as costly in a REST route:
// - `v.union` parses the children once for each member, so each level doubles the work.
// - ArkType takes quadratic work to report an error deep inside a union.
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import { connect } from '../../helpers/client.ts'
import { Peer, procedure } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, randomFrom } from '../../helpers/random.ts'
import { LONG } from '../../helpers/scale.ts'
import { addUntyped, startServer } from '../../helpers/server.ts'
import { buildFilter, SUBJECTS, type FilterSpec, type Subject } from './recursive-schemas.ts'

const LINKS: Array<FilterSpec['link']> = LONG ? ['next', 'children'] : ['next']
/** The first depth reveals exponential work before it takes long, and the second quadratic work. */
const DEPTHS = [4, 30]
/** At twice the depth, linear work doubles, and quadratic work is four times as much. */
const LINEAR_GROWTH = 2.4
/** How much faster than in a REST route work may grow, where it is not linear there either. */
const REST_MARGIN = 1.25

/** The form of the dates in each place, and the part of a REST route that it is compared with. */
const PLACES = {
  receive: { at: new Date(0).toISOString(), rest: 'body' },
  input: { at: new Date(0).toISOString(), rest: 'body' },
  send: { at: new Date(0), rest: 'response' },
  output: { at: new Date(0), rest: 'response' },
  stream: { at: new Date(0), rest: 'response' },
  info: { at: new Date(0), rest: 'body' }
} as const

/** Resolves with true if the value has passed the schema. */
type Pass = (value: object) => Promise<boolean>

type Values = Omit<FilterSpec, 'depth'>

let work = 0
/** True from a callback or a read of the value until the end of that synchronous run. */
let isAtWork = false

function countStep (): void {
  work++
  if (isAtWork) return
  isAtWork = true
  queueMicrotask(() => { isAtWork = false })
}

function isName (): boolean {
  countStep()
  return true
}

/**
 * Our code looks schemas up in maps, and zod copies the path of an issue with `slice`. The test
 * runner and the sockets use both at varying times, so only the reads beside a step count.
 */
function countReads (t: Test): void {
  for (const [owner, name] of [[Map.prototype, 'get'], [Array.prototype, 'slice']] as const) {
    const read = Reflect.get(owner, name)
    Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
      if (isAtWork) work++
      return Reflect.apply(read, this, args)
    })
    t.teardown(() => { Reflect.set(owner, name, read) })
  }
}

for (const link of LINKS) {
  void t.test(`the work grows no faster than it must with the depth of \`${link}\``, async (t) => {
    // Together, because each waits for its engine.
    const served = await Promise.all(Object.entries(SUBJECTS).map(async ([name, subject]) =>
      ({ name, hasDates: subject.hasDates === true, passes: await serve(t, subject) })))
    countReads(t)
    for (const { name, hasDates, passes } of served) {
      for (const [place, { at, rest }] of Object.entries(PLACES)) {
        // The dates are codecs, which an `info` cannot have.
        if (place === 'info' && hasDates) continue
        for (const isValid of [true, false]) {
          const title = `${name}: ${isValid ? 'valid' : 'invalid'} ${place}`
          const values = { isValid, link, at: hasDates ? at : undefined }
          const { growth, limit } =
            await compareGrowth(passes[place as keyof typeof PLACES], passes[rest], values)
          t.ok(growth <= limit, title, { growth, limit })
        }
      }
    }
  })
}

/** Returns the growth and its limit, at the first depth at which the growth is not linear. */
async function compareGrowth (pass: Pass, passInRest: Pass, values: Values) {
  let growth = NaN
  for (const depth of DEPTHS) {
    growth = await measureGrowth(pass, values, depth)
    if (growth > LINEAR_GROWTH) {
      return { growth, limit: REST_MARGIN * await measureGrowth(passInRest, values, depth) }
    }
  }
  return { growth, limit: LINEAR_GROWTH }
}

/** Returns by what factor the work grows from `depth` levels below the root to twice as many. */
async function measureGrowth (pass: Pass, values: Values, depth: number): Promise<number> {
  const flat = await measureWork(pass, values, 0)
  const shallow = await measureWork(pass, values, depth)
  const deep = await measureWork(pass, values, 2 * depth)
  return (deep - flat) / (shallow - flat)
}

async function measureWork (pass: Pass, values: Values, depth: number): Promise<number> {
  const value = buildFilter(randomFrom(FUZZ_SEED), { ...values, depth }, countStep)
  // The first runs also compile code and fill caches. The fields of only the first 20 values of an
  // ArkType schema are searched, so there must be no more runs than that for one place.
  let least = Infinity
  for (let run = 0; run < 3; run++) {
    const before = work
    if (await pass(value) !== values.isValid) throw new Error(`wrong verdict at depth ${depth}`)
    least = Math.min(least, work - before)
  }
  return least
}

/** Starts two nodes that use the schema in every place. */
async function serve (t: Test, { build, setCompilers, fastify, hasDates }: Subject) {
  const schema = build(isName)
  const network = new MemoryNetwork()
  let outgoing: object
  let hasInfoArrived = false

  const worker = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  const { app, url } = await startServer(t, (app) => {
    setCompilers(app)
    app.post('/body', { schema: { body: schema } }, () => 'ok')
    app.get('/response', { schema: { response: { 200: schema } } }, () => outgoing)
    const procedures = {
      input: procedure.query({ input: schema, handler: () => 'ok' }),
      output: procedure.query({ output: schema, handler: () => outgoing }),
      stream: procedure.stream({ message: schema, async * handler () { yield outgoing } })
    }
    app.get('/calls', { websocketHandler: { procedures } } as never)
    addUntyped(app, {
      '/receive': {
        schema: { websocket: { receive: schema } },
        websocketHandler: {
          handleIn: (_message, _state, ws) => ws.push('valid'),
          handleInvalid: (_invalid, _state, ws) => ws.push('invalid')
        }
      },
      '/send': {
        schema: { websocket: { send: schema } },
        websocketHandler: { init: (_args, ws) => ws.push(outgoing) }
      },
      '/info': {
        schema: { websocket: hasDates === true ? {} : { info: schema } },
        websocketHandler: {
          async init (_args, ws) {
            ws.subscribe('filters')
            await ws.subscriptionReady('filters')
            return ws.push('ready')
          },
          handleInfo () { hasInfoArrived = true },
          handleIn: (_message, _state, ws) => ws.push('handled')
        }
      }
    })
  }, {
    websock: { engine: network.createEngine() },
    // How much is logged depends on the time, because warnings are throttled.
    fastify: { ...fastify?.(isName), logger: false }
  })

  const peer = new Peer(await connect(t, url('/calls')))
  const sender = await connect(t, url('/receive'))
  const subscriber = await connect(t, url('/info'))
  await subscriber.next()

  const info: Pass = async (value) => {
    hasInfoArrived = false
    worker.app.websock.publish('filters', value)
    worker.app.websock.broadcast('filters', 'published')
    await subscriber.next()
    // The broadcast may have overtaken the info, but this message is queued after it.
    await subscriber.ask('done?')
    return hasInfoArrived
  }
  const sending = (send: () => Promise<boolean>): Pass => (value) => {
    outgoing = value
    return send()
  }
  return {
    body: async (payload: object) =>
      (await app.inject({ method: 'POST', url: '/body', payload })).statusCode === 200,
    response: sending(async () => (await app.inject('/response')).statusCode === 200),
    receive: async (value: object) => await sender.ask(value) === 'valid',
    input: async (value: object) => !('error' in await peer.ask('input', value)),
    send: sending(async () => {
      const client = await connect(t, url('/send'))
      return await client.next().then(() => true, () => false)
    }),
    output: sending(async () => !('error' in await peer.ask('output'))),
    stream: sending(async () => {
      peer.stream('stream', 'filters', 2)
      let frame = await peer.next()
      while (!('$reply' in frame)) frame = await peer.next()
      return !('error' in frame)
    }),
    info
  }
}
