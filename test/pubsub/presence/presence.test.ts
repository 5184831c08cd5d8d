import { deepStrictEqual } from 'node:assert'
import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import t from 'tap'
import { countIterationSteps } from '../../helpers/iteration-steps.ts'
import { runs } from '../../helpers/random.ts'
import { Cluster, createPresence, show, union, type Node } from './nodes.ts'

const TOPICS = ['one', 'two']
const UNTRACKABLE = { code: 'FST_WEBSOCK_UNTRACKABLE' }

/** What a node sends when these entries have joined. */
const delta = (version: number, ...joins: unknown[]): object =>
  ({ type: 'delta', version, joins, leaves: [] })

void t.test('an entry is visible immediately on its node, and then on the others', async (t) => {
  const cluster = new Cluster()
  const [a, b] = [cluster.start(), cluster.start()]
  a.track('one', 'ann', 1, { age: 1 })
  a.track('one', 'ann', 2, null)
  t.strictSame(a.keys('one'), ['ann', 'ann'], 'two connections with one key')
  await cluster.pass(1)
  t.strictSame(b.presence.of('one').map(show), ['ann n1.1 {"age":1}', 'ann n1.2 null'])
  t.strictSame(b.presence.of('two'), [])
})

void t.test('a changed meta is reported as a leave and a join, on every node', async (t) => {
  const cluster = new Cluster()
  const [a, b] = [cluster.start(), cluster.start()]
  a.track('one', 'ann', 1, { age: 1 })
  await cluster.pass(1)
  a.track('one', 'ann', 1, { age: 2 })
  await cluster.pass(1)
  a.leave(1)
  await cluster.pass(1)
  t.strictSame(b.diffs, ['one +ann={"age":1} -', 'one +ann={"age":2} -ann', 'one + -ann'])
  t.strictSame(a.diffs, b.diffs)
})

void t.test('tracking an equal meta again is not a change', async (t) => {
  const cluster = new Cluster()
  const a = cluster.start()
  const profile = { name: 'ann', scores: [1, 2, 3, 4, 5, 6, 7, 8, 9] }
  a.track('one', 'ann', 1, profile)
  await cluster.pass(1)
  a.track('one', 'ann', 1, { scores: profile.scores, name: profile.name })
  await cluster.pass(1)
  t.equal(a.diffs.length, 1)
})

void t.test('a snapshot repairs a lost delta', async (t) => {
  const cluster = new Cluster()
  const [a, b] = [cluster.start(), cluster.start()]
  a.track('one', 'ann', 1, null)
  await cluster.pass(1)
  a.track('one', 'bob', 2, null)
  await turn()
  cluster.deliver(b, Infinity, true)
  a.untrack('one', 'ann', 1)
  await cluster.pass(1)
  t.strictSame(b.diffs, ['one +ann=null -', 'one +bob=null -ann'])
})

void t.test('a node at its size limit can still send a snapshot to a new node', async (t) => {
  const cluster = new Cluster()
  const a = cluster.start()
  let tracked = 0
  const track = (n: number): void =>
    a.presence.track('one', `key ${n}`, 'x'.repeat(7000), `n1.${n}`)
  t.throws(() => { for (; ; tracked++) track(tracked) }, UNTRACKABLE)
  t.ok(tracked > 1100, `${tracked} of 7 kB are 8 MiB`)
  a.presence.untrack('one', 'key 0', 'n1.0')
  track(0)
  for (let n = 0; n < 1000; n++) a.presence.track('two', 'name', { n }, `n1.${tracked + n}`)
  t.equal(a.keys('two').length, 1000, 'connections with small entries still have room')
  await cluster.pass(1)
  const b = cluster.start()
  await cluster.pass(1)
  t.equal(b.keys('one').length, tracked)
})

void t.test('the entries of a silent node are removed on the fourth tick', async (t) => {
  const cluster = new Cluster()
  const [a, b] = [cluster.start(), cluster.start()]
  b.track('one', 'bob', 1, null)
  await cluster.pass(1)
  cluster.kill(b)
  await cluster.pass(3)
  t.strictSame(a.keys('one'), ['bob'])
  await cluster.pass(1)
  t.strictSame(a.keys('one'), [])
})

void t.test('the entries of a node that shuts down are removed immediately', async (t) => {
  const cluster = new Cluster()
  const [a, b] = [cluster.start(), cluster.start()]
  b.track('one', 'bob', 1, null)
  await cluster.pass(1)
  t.strictSame(a.keys('one'), ['bob'])
  b.presence.sayGoodbye()
  cluster.deliver(a)
  t.strictSame(a.keys('one'), [])
})

const entry = (address: unknown, topic: unknown = 'one', key: unknown = 'k') =>
  [topic, key, address, null]
const beat = { type: 'beat', version: 1, hello: true, size: 0, bytes: 0 }
const ask = { type: 'ask', of: 'nobody', direct: false }
const part = { type: 'part', version: 1, part: 0, parts: 1, entries: [] }

void t.test('rejects malformed messages', async (t) => {
  const presence = createPresence()
  for (const body of [beat, ask, part]) t.ok(presence.receive('valid', body), body.type)
  for (const body of [
    undefined, null, 1, '', 'bye', [], {}, { type: 'bee' }, { type: 'beat' }, { ...beat, hello: 1 },
    ...[-1, 1.5, 2 ** 60].map((version) => ({ ...beat, version })),
    { ...beat, size: undefined }, { ...beat, bytes: undefined },
    { ...delta(1), joins: {} },
    ...[
      1, entry('other.1'), entry('x1'), entry(1), entry('x.1', 5), entry('x.1', ''),
      entry('x.1', 'one', 'k'.repeat(1025)), ['one', 'k', 'x.1'], entry('x.1 y')
    ].map((join) => delta(1, join)),
    { ...part, entries: 'all' }, { ...part, part: '0' }, { ...ask, of: 1 },
    { ...ask, direct: undefined }
  ]) t.notOk(presence.receive('x', body), JSON.stringify(body))
  t.strictSame(presence.of('one'), [])
})

void t.test('ignores messages that are out of sequence or for another node', async (t) => {
  const presence = createPresence()
  for (const body of [
    { ...part, version: 9, part: 1, parts: 2, entries: [entry('x.1')] },
    { ...part, version: 9, parts: 0, entries: [entry('x.1')] },
    delta(7, entry('x.1')), delta(0, entry('x.1')), ask
  ]) t.ok(presence.receive('x', body), JSON.stringify(body))
  t.strictSame(presence.of('one'), [])
})

void t.test('replicates at most 1,024 other nodes', async (t) => {
  const presence = createPresence()
  for (let n = 0; n < 5000; n++) presence.receive(`x${n}`, delta(1, entry(`x${n}.1`)))
  t.equal(presence.of('one').length, 1024)
})

void t.test('rejects a received meta that is too large or too deeply nested', async (t) => {
  const presence = createPresence()
  const entry = (json: string) => ['r', 'k', 'x.1', JSON.parse(json)]
  const nested = (levels: number) => `${'['.repeat(levels)}${']'.repeat(levels)}`
  for (const json of [`"${'é'.repeat(4096)}"`, nested(65), nested(4096), nested(100_000)]) {
    t.notOk(presence.receive('x', delta(1, entry(json))))
    const part = { type: 'part', version: 1, part: 0, parts: 1, entries: [entry(json)] }
    t.notOk(presence.receive('x', part))
  }
  t.strictSame(presence.of('r'), [])
  for (const version of [1, 2]) t.ok(presence.receive('x', delta(version, entry(nested(64)))))
  deepStrictEqual(presence.of('r').map(show), [`k x.1 ${nested(64)}`])
})

interface Step {
  readonly what: string
  /** Indexes of nodes. */
  readonly node: number
  readonly other: number
  readonly topic: string
  readonly key: string
  readonly connection: number
  readonly meta: number
  readonly count: number
  readonly lost: boolean
}

type Perform = (cluster: Cluster, node: Node, step: Step, nodes: readonly Node[]) => unknown

/** What may happen, and how often. */
const STEPS: Readonly<Record<string, readonly [weight: number, perform: Perform]>> = {
  track: [6, (_all, node, { topic, key, connection, meta }) =>
    node.track(topic, key, connection, meta)],
  untrack: [3, (_all, node, { topic, key, connection }) => node.untrack(topic, key, connection)],
  leave: [2, (_all, node, { connection }) => node.leave(connection)],
  deliver: [8, (cluster, node, { count, lost }) => cluster.deliver(node, count, lost)],
  tick: [5, (_all, node) => node.presence.tick()],
  list: [2, (_all, node, { topic }) => node.slow.list(topic)],
  read: [2, (_all, node, { topic }) => node.slow.read(topic)],
  kill: [1, (cluster, node) => cluster.kill(node)],
  cut: [1, (cluster, node, { other }, nodes) => cluster.cut(node, nodes[other % nodes.length]!)],
  start: [1, (cluster, _node, _step, { length }) => length < 5 && cluster.start()],
  heal: [1, (cluster) => cluster.heal()],
  turn: [2, () => turn()]
}

const steps = fc.array(fc.record<Step>({
  what: fc.constantFrom(...Object.entries(STEPS).flatMap(([what, [weight]]) =>
    Array<string>(weight).fill(what))),
  node: fc.nat(3),
  other: fc.nat(3),
  topic: fc.constantFrom(...TOPICS),
  key: fc.constantFrom('a', 'b'),
  connection: fc.nat(2),
  meta: fc.nat(2),
  count: fc.integer({ min: 1, max: 5 }),
  lost: fc.boolean()
}), { minLength: 1, maxLength: 120 })

void t.test('all nodes converge within 5 s after any sequence of faults', async (t) => {
  await t.resolves(fc.assert(fc.asyncProperty(steps, async (steps) => {
    const cluster = new Cluster()
    for (let n = 0; n < 3; n++) cluster.start()
    for (const step of steps) {
      const nodes = [...cluster.nodes.values()]
      const node = nodes[step.node % nodes.length]
      if (node !== undefined) await STEPS[step.what]?.[1](cluster, node, step, nodes)
    }
    cluster.heal()
    await cluster.pass(5)
    for (const { presence, reported, name, slow } of cluster.nodes.values()) {
      for (const topic of TOPICS) {
        const people = [...new Set(presence.of(topic).map(({ key }) => key))].sort()
        deepStrictEqual(slow.read(topic), people, `a list of people in ${topic} on ${name}`)
        const seen = presence.of(topic).map(show).sort()
        deepStrictEqual(seen, union(cluster, topic), `${name} sees ${topic}`)
      }
      const all = TOPICS.flatMap((topic) => union(cluster, topic)).sort()
      deepStrictEqual([...reported.values()].map(show).sort(), all, `${name} has got the changes`)
    }
  }), runs(400)))
})

void t.test('maxPresenceBytes accounts for replaced and removed entries', async (t) => {
  const presence = createPresence({ hasEngine: false })
  const track = (key: string, length: number, address = 'n.1'): void =>
    presence.track('r', key, 'x'.repeat(length), address, 1_000)
  track('a', 400)
  track('b', 400)
  t.throws(() => track('c', 400), { ...UNTRACKABLE, message: /maxPresenceBytes/ })
  track('a', 500)
  track('a', 400)
  t.throws(() => track('a', 700), UNTRACKABLE)
  track('a', 900, 'n.2')
  presence.untrack('r', 'b', 'n.1')
  presence.untrack('r', 'b', 'n.1')
  track('c', 400)
  presence.untrackAll('n.1')
  track('d', 900)
})

void t.test('without an engine, a node has no total limit', async (t) => {
  const presence = createPresence({ hasEngine: false })
  for (let n = 0; n < 1_500; n++) presence.track('r', `key ${n}`, 'x'.repeat(8_000), `n.${n + 10}`)
  t.equal(presence.of('r').length, 1_500)
})

void t.test('remote entries above the limit are dropped, and requested again later', async (t) => {
  let incomplete = 0
  const asked: unknown[] = []
  const presence = createPresence({
    sendToNodes: (message) => { if (message.type === 'ask') asked.push(message.of) },
    onPresenceTruncated: () => { incomplete++ }
  })
  const meta = 'x'.repeat(8_000)
  const topics = Array.from({ length: 100 }, (_, i) => `t${i}`)
  for (let node = 0; node < 20; node++) {
    for (let version = 1; version <= 10; version++) {
      const joins = topics.map((topic) => [topic, `${version}`, `x${node}.1`, meta])
      presence.receive(`x${node}`, delta(version, ...joins))
    }
  }
  const costs = topics.flatMap((topic) => presence.of(topic).map(({ key, address }) =>
    JSON.stringify([topic, key, address, '']).length + meta.length + 128))
  const freeBytes = costs.reduce((free, cost) => free - cost, 64 * 1024 * 1024)
  t.ok(freeBytes >= 0 && freeBytes < Math.max(...costs), `${freeBytes} bytes of 64 MiB are free`)
  t.ok(incomplete > 0)
  for (let node = 0; node < 5; node++) presence.receive(`x${node}`, { type: 'bye' })
  presence.receive('x19', { type: 'beat', version: 10, hello: false, size: 1_000, bytes: 8e6 })
  t.strictSame(asked, ['x19'])
})

void t.test('looking up a topic does not get slower with the number of nodes', async (t) => {
  const presence = createPresence()
  const join = (node: string, topic: string) =>
    presence.receive(node, delta(1, [topic, 'key', `${node}.1`, null]))
  const steps = countIterationSteps(t)
  const stepsOfLookUp = (): number => {
    const before = steps()
    presence.of('r')
    return steps() - before
  }
  join('x', 'r')
  const alone = stepsOfLookUp()
  for (let n = 0; n < 1_000; n++) join(`x${n}`, `topic ${n}`)
  const among = stepsOfLookUp()
  t.strictSame([presence.of('r').length, presence.of('topic 999').length], [1, 1])
  t.ok(alone > 0, 'the steps are counted')
  t.equal(among, alone, 'it takes as many steps among 1,000 nodes as with one')
})

void t.test('an entry that lasts less than a turn is reported only if it was listed', async (t) => {
  const cluster = new Cluster()
  const a = cluster.start()
  a.track('one', 'ann', 1, null)
  a.track('one', 'unlisted', 2, null)
  a.untrack('one', 'unlisted', 2)
  t.strictSame(a.keys('one'), ['ann'])
  a.untrack('one', 'ann', 1)
  await cluster.pass(1)
  t.strictSame(a.diffs, ['one +ann=null -', 'one + -ann'])
})

void t.test('a list read between a leave and a rejoin is corrected by the diff', async (t) => {
  const cluster = new Cluster()
  const a = cluster.start()
  a.track('one', 'bob', 1, null)
  await cluster.pass(1)
  a.slow.read('one')
  a.untrack('one', 'bob', 1)
  a.slow.list('one')
  a.track('one', 'bob', 2, null)
  await cluster.pass(1)
  t.strictSame(a.slow.read('one'), ['bob'])
})

void t.test('last survives when a meta change and a leave are coalesced', async (t) => {
  const cluster = new Cluster()
  const a = cluster.start()
  a.track('one', 'bob', 1, null)
  await cluster.pass(1)
  t.strictSame(a.slow.read('one'), ['bob'])
  a.track('one', 'bob', 1, 'another meta')
  await cluster.pass(1)
  a.untrack('one', 'bob', 1)
  await cluster.pass(1)
  t.strictSame(a.slow.read('one'), [])
})
