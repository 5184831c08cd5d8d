// With global-jsdom, the event targets are those of jsdom, and `AbortController` is that of Node.
import t from 'tap'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { connect, until } from '../../helpers/client/connect.ts'
import { replace, simulate } from '../../helpers/client/simulation.ts'
import { startRoute } from '../../helpers/server.ts'

/** Like a target of jsdom, it rejects a `signal` of another realm. */
function createTarget () {
  const listeners = new Set<unknown>()
  return {
    listeners,
    addEventListener (_type: string, listener: unknown, options?: { signal?: unknown }): void {
      if (options?.signal) throw new TypeError("member 'signal' is not of type 'AbortSignal'")
      listeners.add(listener)
    },
    removeEventListener (_type: string, listener: unknown): void {
      listeners.delete(listener)
    }
  }
}

void t.test('connects with the window and a signal of jsdom, and leaves no listener', async (t) => {
  const [window, document, signal] = [createTarget(), createTarget(), createTarget()]
  replace(t, globalThis, 'addEventListener', window.addEventListener)
  replace(t, globalThis, 'removeEventListener', window.removeEventListener)
  replace(t, globalThis, 'document', document)
  const haveListeners = () => [window, document, signal].map(({ listeners }) => listeners.size > 0)

  const sim = await simulate(t, { signal: signal as unknown as AbortSignal })
  t.strictSame([sim.status, haveListeners()], ['open', [true, true, true]])
  sim.client.close()
  t.strictSame(haveListeners(), [false, false, false])
})

void t.test('polls with the window of jsdom', async (t) => {
  const window = createTarget()
  replace(t, globalThis, 'addEventListener', window.addEventListener)
  replace(t, globalThis, 'removeEventListener', window.removeEventListener)
  const { url } = await startRoute(t, {}, { longPolling: true })
  const client = connect(t, url('/'), { WebSocket: PollingWebSocket })
  t.strictSame(await until(client, 'open'), { status: 'open' })
})
