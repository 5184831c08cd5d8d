import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { echo } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { FAULTS, Proxy, type Fault } from './proxy.ts'

const CLIENTS = 4
const ROUNDS = 20
const MESSAGES_PER_ROUND = 10

void t.test(`messages arrive once and in order despite faults (seed ${FUZZ_SEED})`, async (t) => {
  const network = new MemoryNetwork()
  const nodes = await Promise.all([0, 1].map(() =>
    startPolling(t, echo, {}, { websock: { engine: network.createEngine() } })))
  await Promise.all(nodes.map(({ app }) => app.websock.engineReady()))
  const proxy = await Proxy.start(t, ...nodes.map(({ port }) => port))
  const clients = Array.from({ length: CLIENTS }, () => dial(t, proxy.url))
  await Promise.all(clients.map(({ opened }) => opened()))

  const random = randomFrom(FUZZ_SEED)
  const injected = new Set<Fault>()
  proxy.chooseFault = () => {
    if (random(5) > 0) return undefined
    const fault = pick(random, FAULTS)
    injected.add(fault)
    return fault
  }
  await Promise.all(clients.map(async ({ client, messages, codes }, number) => {
    const sizes = randomFrom(FUZZ_SEED + number)
    const sent: string[] = []
    for (let round = 0; round < ROUNDS; round++) {
      for (let count = 0; count < MESSAGES_PER_ROUND; count++) {
        // Some messages span several requests.
        const text = `${sent.length} ${'ü'.repeat(sizes(sizes(40) === 0 ? 100_000 : 100))}`
        sent.push(text)
        client.send({ text })
      }
      await until(() => messages.length >= sent.length || codes.length > 0)
    }
    t.strictSame(codes, [], 'no reconnect')
    t.equal(messages.length, sent.length)
    t.equal(messages.findIndex(({ text }, at) => text !== sent[at]), -1)
  }))
  t.equal(injected.size, FAULTS.length)
  t.ok(nodes.every(({ app }) => app.websock.stats().polling!.relayed > 0))
})
