import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { until } from '../../helpers/until.ts'

/** Ends the fast walk, so that all values after it take the general path. */
const TOO_DEEP = Array.from({ length: 70 }).reduce((inner) => [inner], 'deep')
const DAY_MS = 86_400_000

class Deadline extends Date {}
class Day extends Date {
  override toJSON (): string { return this.toISOString().slice(0, 10) }
}
class Row {
  createdAt = new Date(5)
}
class List extends Array<unknown> {}

const KEYS = ['id', 'at', '7', '0', '', 'é"\n', '__proto__', 'constructor', '$dates', 'toJSON']
const PRIMITIVES = [0, -0, 1.5, '', 'text', '2026-01-01T00:00:00.000Z', '\ud800', true, null]
const TIMES = [
  0, -1, 951_782_400_000, 4_107_542_399_999, 253_402_300_799_999, 253_402_300_800_000,
  -62_167_219_200_000, -62_167_219_200_001, 8.64e15, -8.64e15
]
const ODD_VALUES: ReadonlyArray<() => unknown> = [
  () => undefined,
  () => NaN,
  () => -Infinity,
  () => 1n,
  () => Symbol('odd'),
  () => () => {},
  () => new Date(NaN),
  () => new Deadline(1),
  () => new Day(1),
  () => Object.create(Date.prototype),
  () => Object.assign(new Date(2), { toJSON: () => 'own' }),
  () => Object.assign(new Date(2), { toISOString: () => 'own' }),
  () => Object.assign(new Date(2), { note: () => {} }),
  () => runInNewContext('({ at: new Date(3), list: [new Date(4)] })'),
  () => new Row(),
  () => List.of(new Date(6)),
  () => new Array(2),
  () => Object.assign([new Date(7)], { extra: new Date(8) }),
  () => Object.assign([1], { toJSON: () => [new Date(9)] }),
  () => ({ toJSON: (key?: string) => ({ key, at: new Date(10) }) }),
  () => ({ toJSON: () => undefined }),
  () => ({ get at () { return new Date(11) }, get count () { return 1 } }),
  () => ({ at: new Date(12), get broken () { throw new Error('the getter has failed') } }),
  () => Object.defineProperty({ at: new Date(13) }, 'hidden', { value: new Date(NaN) }),
  () => Object.freeze({ list: Object.freeze([new Date(14)]) }),
  () => new Proxy({ at: new Date(15) }, {}),
  () => new Map([[1, 2]]),
  () => Buffer.from('ab'),
  () => Object('boxed'),
  () => Array.from({ length: 70 }).reduce((inner) => [inner], new Date(16)),
  () => {
    const parent = { at: new Date(17), children: [] as unknown[] }
    parent.children.push(parent, parent)
    return parent
  }
]

function randomValue (random: Random, depth = 0): unknown {
  const kind = random(depth === 0 ? 8 : depth < 3 ? 20 : 12) + (depth === 0 ? 12 : 0)
  if (kind === 0) return pick(random, ODD_VALUES)()
  if (kind === 1) return new Date(pick(random, TIMES))
  if (kind < 6) return new Date(random(60_000) * DAY_MS + random(DAY_MS))
  if (kind < 12) return pick(random, PRIMITIVES)
  const children = Array.from({ length: random(4) }, () => randomValue(random, depth + 1))
  if (kind < 15) return children
  const object = Object.fromEntries(children.map((child) => [pick(random, KEYS), child]))
  return kind === 15 ? Object.setPrototypeOf(object, null) : object
}

/** Returns a function that sends a value as a result, and resolves with the frame or the error. */
async function startSender (t: Test): Promise<(value: unknown) => Promise<string>> {
  let result: unknown
  const { peer, logs } = await start(t, { get: procedure.query({ handler: () => result }) })
  return async (value) => {
    result = value
    const frame = String(await peer.client.ask({ $call: 'get', ref: 1 }))
    const errors = logs.splice(0).map(({ err }) => err?.message).filter(Boolean)
    return [frame, ...errors].join('\n')
  }
}

void t.test('plain data has the same bytes and errors as on the general path', async (t) => {
  const send = await startSender(t)
  const random = randomFrom(FUZZ_SEED)
  const values = [
    ...ODD_VALUES.flatMap((create) => [create(), { at: new Date(0), odd: create() }]),
    ...TIMES.map((time) => new Date(time)),
    ...Array.from({ length: 600 }, () => randomValue(random))
  ]
  const fast: string[] = []
  const general: string[] = []
  for (const value of values) {
    fast.push(await send([{}, value]))
    general.push((await send([TOO_DEEP, value])).replace(JSON.stringify(TOO_DEEP), '{}'))
  }

  t.strictSame(fast, general)
  t.ok(fast.filter((frame) => frame.includes('"$dates":{"result"')).length > 200)
  t.ok(fast.some((frame) => frame.includes('result/1/odd is an invalid Date')))
})

void t.test('dates are written like toISOString, also around leap days', async (t) => {
  const send = await startSender(t)
  const dates = Array.from({ length: 1500 }, (_, day) => new Date(day * (DAY_MS + 57_601)))
  for (let year = 1970; year <= 10_000; year += year < 2500 ? 1 : 50) {
    for (const time of [Date.UTC(year, 0, 1), Date.UTC(year, 2, 1)]) {
      dates.push(new Date(time - 1), new Date(time))
    }
  }

  t.strictSame(JSON.parse(await send(dates)).result, dates.map((date) => date.toISOString()))
})

void t.test('sending a result does not change it', async (t) => {
  const send = await startSender(t)
  const rows = [{ at: new Date(1), tags: [new Date(2)] }]
  await send(rows)

  t.strictSame(rows, [{ at: new Date(1), tags: [new Date(2)] }])
})

for (const method of ['toJSON', 'toISOString'] as const) {
  void t.test(`a replaced Date.prototype.${method} decides how dates are written`, async (t) => {
    const send = await startSender(t)
    t.capture(Date.prototype, method, () => 'replaced')

    t.equal(await send(new Date(0)), '{"$reply":1,"result":"replaced","$dates":{"result":1}}')
  })
}

void t.test('plain data is walked once before it is written, also with presence', async (t) => {
  let reads = 0
  const rows = [{ get title () { return `read ${++reads}` } }]
  const { peer, websock } = await start(t, { list: procedure.query({ handler: () => rows }) })
  t.strictSame((await peer.ask('list')).result, [{ title: 'read 2' }])

  let hasDiff = false
  websock.subscribe('lobby', { handlePresence () { hasDiff = true } })
  websock.track('lobby', 'ada', {})
  await until(() => hasDiff)

  t.strictSame((await peer.ask('list')).result, [{ title: 'read 4' }])
})
