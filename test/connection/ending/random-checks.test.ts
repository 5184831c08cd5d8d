import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { procedure, statusError } from '../../helpers/procedures/server.ts'
import { runs } from '../../helpers/random.ts'
import {
  closeFrame, connectRaw, frame, handshake, text, type RawClient
} from '../../helpers/raw.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { startServer, type App, type Teardown } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

// No callback or handler may run without a passed check, however the connection ends.

/** One of the documented ways to reject: where the check is, and how it says no. */
interface Check {
  readonly place: 'hook' | 'init' | 'guard' | 'middleware' | 'message'
  readonly reject: (ws: any) => unknown
}

const forbid = (): never => { throw statusError(403) }

const CHECKS: Record<string, Check> = {
  'a hook throws': { place: 'hook', reject: forbid },
  'a hook sends': { place: 'hook', reject: (reply) => { reply.code(403).send() } },
  'init stops': { place: 'init', reject: (ws) => ws.stop('normal', [4403, '']) },
  'init throws': { place: 'init', reject: forbid },
  'init closes': { place: 'init', reject: (ws) => ws.close(4403) },
  'init gets no answer': { place: 'init', reject: (ws) => ws.ask({ event: 'authenticate' }) },
  'guard stops': { place: 'guard', reject: (ws) => ws.stop('normal', [4403, '']) },
  'guard pushes': { place: 'guard', reject: (ws) => ws.push({ event: 'forbidden' }) },
  'guard throws': { place: 'guard', reject: forbid },
  'guard closes': { place: 'guard', reject: (ws) => ws.close(4403) },
  'a middleware throws': { place: 'middleware', reject: forbid },
  'a middleware closes': { place: 'middleware', reject: (call) => call.ws.close(4403) },
  'a message kicks': { place: 'message', reject: (ws) => ws.ref.close(4403) }
}

const eachRef = (app: App) => [...app.websock.connections].map(({ ref }) => ref)

const ENDINGS: Record<string, (client: RawClient, app: App, ws: any) => unknown> = {
  'a close frame': (client) => client.write(closeFrame(1000)),
  'a FIN': (client) => client.socket.end(),
  'a reset': (client) => client.socket.resetAndDestroy(),
  'a protocol error': (client) => client.write(frame(3)),
  'ref.close': (_client, app) => eachRef(app).map((ref) => ref.close(4000)),
  'ref.replace': (_client, app) => eachRef(app).map((ref) => ref.replace()),
  'an expiry': (_client, _app, ws) => ws?.closeAt(Date.now(), 3000),
  'a drain': (_client, app) => { void app.websock.drain() }
}

const KINDS = ['message', 'query', 'mutation', 'concurrent', 'stream', 'join'] as const

interface Scenario {
  readonly check: string
  /** Whether the check awaits a lookup, during which the connection may end. */
  readonly isSlow: boolean
  /** For a check of the whole connection, the first message decides. */
  readonly messages: ReadonlyArray<{ kind: typeof KINDS[number], isAllowed: boolean }>
  readonly ending: string
  readonly endsDuringCheck: boolean
  readonly shutdownMessages: 'drop' | 'finish'
}

/** Builds a route with the scenario's check, which records what has run and whether it may. */
function buildRoute (scenario: Scenario, lookup: Promise<void>) {
  const { place, reject } = CHECKS[scenario.check]!
  const record = { passed: new Set<number>(), ran: 0, unchecked: [] as string[], rejections: 0 }
  let isKicked = false
  let context: unknown

  const decide = (id: number, target: unknown): unknown => {
    if (!scenario.messages[id]!.isAllowed) {
      record.rejections++
      return reject(target)
    }
    record.passed.add(id)
  }
  const checkAt = (here: Check['place'], id: number, target: unknown): unknown => {
    if (here !== place) return undefined
    return scenario.isSlow ? lookup.then(() => decide(id, target)) : decide(id, target)
  }
  const mayRun = (id: number): boolean => {
    if (place === 'message') return !isKicked
    return record.passed.has(place === 'hook' || place === 'init' ? 0 : id)
  }
  const run = (name: string, id: number, ws: any): void => {
    record.ran++
    if (!mayRun(id)) record.unchecked.push(`${name} ${id}`)
    // A kick drops nothing once the connection is closing.
    if (place !== 'message' || scenario.messages[id]!.isAllowed || ws.signal.aborted) return
    isKicked = true
    decide(id, ws)
  }

  const checked = procedure.use((id, call) => checkAt('middleware', id, call))
  const input = typed()
  const handler = (id: number, call: any): void => run(call.path, id, call.ws)
  const route = {
    preHandler: async (_request: unknown, reply: unknown) => { await checkAt('hook', 0, reply) },
    onSend: () => turns(),
    schema: { websocket: { receive: typed(), send: typed(), answer: typed() } },
    websocketOptions: { shutdownMessages: scenario.shutdownMessages, maxConcurrentCalls: 2 },
    websocketHandler: {
      init (_args: unknown, ws: unknown) {
        context = ws
        if (place === 'hook' && !mayRun(0)) record.unchecked.push('init')
        return checkAt('init', 0, ws)
      },
      guard: ({ input }: any, _state: unknown, ws: unknown) => checkAt('guard', input, ws),
      handleIn ({ input }: any, _state: unknown, ws: unknown) {
        // A middleware protects only procedures.
        if (place !== 'middleware') run('handleIn', input, ws)
      },
      procedures: {
        query: checked.query({ input, handler }),
        mutation: checked.mutation({ input, handler }),
        concurrent: checked.mutation({
          input, concurrent: true, handler: async (id, call) => handler(id, call)
        }),
        stream: checked.stream({
          input,
          handler (id, call) {
            handler(id, call)
            return (async function * () { yield id })()
          }
        }),
        join: checked.join({ input, handler })
      }
    }
  }
  return { route, record, context: () => context }
}

function encode ({ kind }: Scenario['messages'][number], id: number): Buffer {
  if (kind === 'message') return text(JSON.stringify({ input: id }))
  const call = { $call: kind, ref: id + 1, input: id }
  return text(JSON.stringify(kind === 'stream' || kind === 'join' ? { ...call, kind } : call))
}

async function play (scope: Teardown, scenario: Scenario) {
  const lookup = gate()
  const { route, record, context } = buildRoute(scenario, lookup.opened)
  const { app, port } = await startServer(scope, (app) => app.get('/', route as never))
  const client = await connectRaw(scope, port)
  // The messages are pipelined behind the upgrade request.
  client.write(Buffer.concat([Buffer.from(handshake('/')), ...scenario.messages.map(encode)]))
  if (CHECKS[scenario.check]!.place === 'hook') await turns()
  else await client.until(({ status }) => status === 101)

  const end = () => ENDINGS[scenario.ending]!(client, app, context())
  for (const step of scenario.endsDuringCheck ? [end, lookup.open] : [lookup.open, end]) {
    await turns()
    step()
    await turns()
  }
  client.socket.destroy()
  await until(() => app.websock.connections.size + app.websock.stats().upgradesPending === 0)
  await turns()
  return record
}

void t.test('no callback or handler runs without a passed check', async (t) => {
  const scenarios = fc.record<Scenario>({
    check: fc.constantFrom(...Object.keys(CHECKS)),
    isSlow: fc.boolean(),
    messages: fc.array(
      fc.record({ kind: fc.constantFrom(...KINDS), isAllowed: fc.boolean() }),
      { minLength: 1, maxLength: 6 }
    ),
    ending: fc.constantFrom(...Object.keys(ENDINGS)),
    endsDuringCheck: fc.boolean(),
    shutdownMessages: fc.constantFrom('drop', 'finish')
  })
  const hasRejected = new Set<string>()
  const hasAccepted = new Set<string>()

  await fc.assert(fc.asyncProperty(scenarios, async (scenario) => {
    const cleanups: Array<() => unknown> = []
    try {
      const record = await play({ teardown: (cleanup) => cleanups.unshift(cleanup) }, scenario)
      assert.deepEqual(record.unchecked, [])
      if (record.rejections > 0) hasRejected.add(scenario.check)
      if (record.ran > 0) hasAccepted.add(scenario.check)
    } finally {
      for (const cleanup of cleanups) await cleanup()
    }
  }), runs(CAMPAIGN ? 2000 : 150))
  t.equal(hasRejected.size, Object.keys(CHECKS).length)
  t.equal(hasAccepted.size, Object.keys(CHECKS).length)
})
