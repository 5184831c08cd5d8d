// Bytes in a field that a JSON Schema declares as a string, without a codec.
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { addUntyped, startServer } from '../../helpers/server.ts'

const Output = { type: 'object', properties: { text: { type: 'string' } } }
/** The last byte is not UTF-8. */
const BYTES = [0x68, 0xc3, 0xa9, 0xff]

function routeThatSends (text: Uint8Array) {
  return {
    schema: { websocket: { send: Output } },
    websocketHandler: { init: (_args: unknown, ws: any) => ws.push({ text }) }
  }
}

void t.test('a Buffer is decoded as in a REST response, and other bytes fail', async (t) => {
  const { app, url, logs } = await startServer(t, (app) => {
    const schema = { response: { 200: Output } }
    app.get('/http', { schema }, async () => ({ text: Buffer.from(BYTES) }))
    addUntyped(app, {
      '/buffer': routeThatSends(Buffer.from(BYTES)),
      '/array': routeThatSends(Uint8Array.from(BYTES))
    })
  })
  const expected = '{"text":"hé\ufffd"}'
  t.equal((await app.inject('/http')).body, expected)
  t.equal(await (await connect(t, url('/buffer'))).next(), expected)

  t.match(await (await connect(t, url('/array'))).closed, { code: 1011 })
  t.match(logs, [{ err: { code: 'FST_WEBSOCK_UNSENDABLE' } }])
})
