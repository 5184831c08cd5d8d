import t from 'tap'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

void t.test('an AbortController works as the options of a call, as of a request', async (t) => {
  const { sim, api } = await simulateApi(t)
  const controller = new AbortController()
  const errors: unknown[] = []
  api.cards.list(1, controller).catch((error: unknown) => errors.push(error))
  controller.abort()
  await sim.settle()
  t.strictSame(errors, [controller.signal.reason])
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})
