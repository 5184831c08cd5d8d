import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { EngineNode } from '../../src/testing/engines/node.ts'
import { DOWN, runConformance, startEngine } from '../helpers/brokers/engines.ts'

void t.test('a memory network conforms', (t) => {
  const network = new MemoryNetwork({ log: true })
  runConformance(t, {
    hasLog: true,
    addsOnce: true,
    hasClear: true,
    hasAges: true,
    createEngine: () => network.createEngine(),
    restartBroker: async () => {
      network.goDown()
      network.forget()
      network.goUp()
    }
  })
  t.end()
})

void t.test('goDown(engine) and goUp(engine) affect only that engine', async (t) => {
  const network = new MemoryNetwork()
  const a = await startEngine(t, network.createEngine())
  const b = await startEngine(t, network.createEngine())
  for (const node of [a, b]) await node.subscribe('topic')
  network.goDown(a.engine)
  await t.rejects(a.publish('topic', 1), { ...DOWN, message: /lost its broker|not connected/ })
  await b.publish('topic', 2)
  network.goUp(a.engine)
  await b.publish('topic', 3)
  await a.subscribe('topic')
  await b.publish('topic', 4)
  t.strictSame([a.turns, b.turns], [['up', 'down', 'up'], ['up']])
  t.strictSame([a.numbers, b.numbers], [[4], [2, 3, 4]])
})

void t.test('an engine that starts during an outage is up after goUp()', async (t) => {
  const network = new MemoryNetwork()
  network.goDown()
  const node = new EngineNode(network.createEngine())
  await node.engine.start(node)
  network.goUp(node.engine)
  t.strictSame(node.turns, [])
  network.goUp()
  t.strictSame(node.turns, ['up'])
})

void t.test('goUp() and goDown() are idempotent', async (t) => {
  const network = new MemoryNetwork()
  const node = await startEngine(t, network.createEngine())
  network.goUp()
  network.goDown(node.engine, 'why')
  network.goDown()
  t.strictSame(node.turns, ['up', 'down'])
})
