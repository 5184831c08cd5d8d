import t from 'tap'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { startTwo } from '../helpers/pubsub/cluster.ts'
import { until } from '../helpers/until.ts'

/** What stored messages may have, plus room for the application to wrap what it received. */
const DEPTH = 1_000 + 50

type Container = readonly [wrap: (inner: unknown) => unknown, unwrap: (outer: any) => unknown]

const CONTAINERS: Readonly<Record<string, Container>> = {
  arrays: [(inner) => [inner], (outer) => outer[0]],
  objects: [(inner) => ({ inner }), (outer) => outer.inner],
  maps: [(inner) => new Map([['inner', inner]]), (outer) => outer.get('inner')],
  sets: [(inner) => new Set([inner]), (outer) => [...outer][0]]
}

for (const [name, [wrap, unwrap]] of Object.entries(CONTAINERS)) {
  void t.test(`an info of ${DEPTH} nested ${name} reaches another node intact`, async (t) => {
    const network = new MemoryNetwork()
    const [here, there] = await startTwo(t, () => network.createEngine())
    const infos: unknown[] = []
    there.app.websock.subscribe('deep', { handleInfo: (info) => { infos.push(info) } })
    await there.app.websock.subscriptionReady('deep')
    // A Date needs tagged JSON, and a string does not.
    for (const leaf of [new Date(0), 'text']) {
      let sent: unknown = leaf
      for (let level = 0; level < DEPTH; level++) sent = wrap(sent)
      here.app.websock.publish('deep', sent)
      await until(() => infos.length === 1)
      let received = infos.pop()
      for (let level = 0; level < DEPTH; level++) received = unwrap(received)
      t.strictSame(received, leaf)
    }
    t.strictSame(here.logs.filter(({ level }) => level >= 40), [], 'no warnings')
  })
}
