// Runs `device.ts` of the page "A device gateway".
import t from 'tap'
import { WebSocket } from 'ws'
import { findCodeBlock } from '../../helpers/example/plugins.ts'
import { expireTimers } from '../../helpers/expire-timers.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { until } from '../../helpers/until.ts'
import { startGateway } from './device-gateway.ts'

const HANDSHAKE_TIMEOUT_MS = 15_000

void t.test('the device retries an unanswered upgrade, and sends its readings', async (t) => {
  const { port, store } = await startGateway(t)
  const proxy = await startProxy(t, port)
  proxy.isClosed = true
  const expireHandshake = expireTimers(t, HANDSHAKE_TIMEOUT_MS)

  const errors: string[] = []
  const intervals: Array<() => void> = []
  const timers: Array<() => void> = []
  await runCode(findCodeBlock('example/recipes/device-gateway.md', '[device.ts]'), {
    WebSocket,
    process: { env: { GATEWAY_URL: `ws://127.0.0.1:${proxy.port}` } },
    console: { error: (_text: string, error: Error) => errors.push(error.message) },
    setInterval: (task: () => void) => intervals.push(task),
    setTimeout: (task: () => void) => timers.push(task)
  })
  const measure = intervals[0]!
  measure()
  await until(() => proxy.connections === 1)
  proxy.isClosed = false

  await expireHandshake()
  await until(() => timers.length === 1)
  t.strictSame(errors, ['Opening handshake has timed out'])
  measure()
  const reconnect = timers[0]!
  reconnect()
  await t.resolves(until(() => store.readings.length === 2))
})
