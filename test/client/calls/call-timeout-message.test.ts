import t from 'tap'
import { createApi, type Client } from '../../../src/client/index.ts'
import { simulate, track } from '../../helpers/client/simulation.ts'

const RELEASED = 'timeout: no response from the server in time; raise timeoutMs'

void t.test('the timeout of a call names the mistakes that leave calls unanswered', async (t) => {
  const sim = await simulate(t)
  const api: any = createApi(sim.client as Client<any>)
  const call = track(api.greet(undefined, { timeoutMs: 1000 }))
  const request = track(sim.client.request({}, { timeoutMs: 1000 }))
  await sim.clock.advance(1100)

  t.match(call.error, { code: 'timeout', sent: true, message: /procedures, not plain functions/ })
  t.ok(call.error.message.startsWith(RELEASED))
  t.equal(request.error.message, RELEASED)
})
