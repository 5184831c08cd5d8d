import t from 'tap'
import { keysOf, PresenceNetwork, type Delivery } from './network.ts'
import { createPresence } from './nodes.ts'

/** Two snapshots of this many entries exceed what a node may have in flight. */
const LARGE = 550

/** Starts `a`, `b` and `c`, which track this many entries of 8 kB each. */
async function startThree (entries: number): Promise<PresenceNetwork> {
  const network = new PresenceNetwork()
  for (const node of ['a', 'b', 'c']) network.start(node)
  await network.settle()
  // These three need not know each other's entries, and copying them takes time.
  network.isLost = ({ message }) => message.type === 'delta'
  for (const [node, presence] of network.nodes) {
    for (let user = 0; user < entries; user++) {
      presence.track('room', `${user}`, 'x'.repeat(8000), `${node}.1`)
    }
  }
  await network.settle()
  network.isLost = isBetweenOthers
  return network
}

const isBetweenOthers = ({ from, to }: Delivery) => from !== 'new' && to !== 'new'

/** Delays all snapshots, and returns the nodes that have sent one. */
function delaySnapshots (network: PresenceNetwork): Set<string> {
  const senders = new Set<string>()
  network.isDelayed = ({ from, message }) => {
    if (message.type === 'part') senders.add(from)
    return message.type === 'part'
  }
  return senders
}

void t.test('a starting node requests small snapshots together', async (t) => {
  const network = await startThree(10)
  const senders = delaySnapshots(network)
  network.start('new')
  await network.settle()
  t.strictSame([...senders], ['a', 'b', 'c'])
})

void t.test('a starting node requests large snapshots one after the other', async (t) => {
  const network = await startThree(LARGE)
  const senders = delaySnapshots(network)
  const started = network.start('new')
  await network.settle()
  t.strictSame([...senders], ['a'])

  network.isDelayed = () => false
  await network.settle()
  await network.settle()
  t.equal(keysOf(started).length, 3 * LARGE, 'without waiting for a heartbeat')
})

void t.test('a node whose snapshots are lost does not hold up the others', async (t) => {
  const network = await startThree(LARGE)
  network.isLost = (delivery) =>
    isBetweenOthers(delivery) || (delivery.from === 'a' && delivery.message.type === 'part')
  const started = network.start('new')
  await network.settle()
  await network.pass(3)
  t.equal(keysOf(started).length, 2 * LARGE)
})

void t.test('a snapshot has no entry that a subscriber tracks after its version', async (t) => {
  const copy = createPresence({ node: 'b' })
  const owner = createPresence({
    node: 'a',
    sendToNodes (message) {
      if (message.type !== 'delta') copy.receive('a', message)
    },
    onPresenceDiff: () => owner.track('lobby', 'greeter', null, 'a.1')
  })
  owner.track('room', 'ann', null, 'a.1')
  owner.receive('b', { type: 'ask', of: 'a', direct: false })
  owner.tick()
  // No delta reports this, because the entry has come and gone within one batch.
  owner.untrack('lobby', 'greeter', 'a.1')
  owner.tick()
  t.strictSame([keysOf(copy), keysOf(copy, 'lobby')], [['ann'], []])
})
