import t from 'tap'
import { defineWebsocketRoute } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'

void t.test('a test can assign its own api to a driven connection', async (t) => {
  const driven = await drive(defineWebsocketRoute({ websocketHandler: { handleIn () {} } }))
  t.teardown(() => driven[Symbol.asyncDispose]())
  t.equal(Object.assign(driven, { api: 'own' }).api, 'own')
})
