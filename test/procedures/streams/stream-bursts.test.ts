import t from 'tap'
import { connectPeer, procedure, start } from '../../helpers/procedures/server.ts'
import { until } from '../../helpers/until.ts'

const MESSAGES = 2_000
const COST_PER_MESSAGE_MS = 0.01

void t.test('busy streams take turns in bursts, and let the event loop run', async (t) => {
  let now = performance.now()
  let started = 0
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => { open = resolve })
  const order: string[] = []
  const count = procedure.stream({
    async * handler (_input, { ref }) {
      started++
      await opened
      for (let number = 0; number < MESSAGES; number++) {
        now += COST_PER_MESSAGE_MS
        order.push(ref)
        yield number
      }
    }
  })
  const { server, peer } = await start(t, { count })
  const other = await connectPeer(t, server)
  peer.stream('count', 'a')
  other.stream('count', 'b')
  await until(() => started === 2)

  performance.now = () => now
  t.teardown(() => { Reflect.deleteProperty(performance, 'now') })
  const sentBeforeNextTurn = new Promise<number>((resolve) => {
    setImmediate(() => resolve(order.length))
  })
  open()
  await Promise.all([peer.take(MESSAGES + 1), other.take(MESSAGES + 1)])

  const firstTurn = await sentBeforeNextTurn
  t.ok(firstTurn < MESSAGES / 2, `${firstTurn} messages in the first turn`)
  // Each switch between connections costs a system call.
  const later = order.slice(firstTurn)
  const switches = later.filter((ref, index) => ref !== later[index - 1]).length
  t.ok(switches < later.length / 20, `${switches} switches in ${later.length} messages`)
})
