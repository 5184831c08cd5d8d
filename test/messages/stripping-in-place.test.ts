import { Type } from '@sinclair/typebox'
import { Value } from '@sinclair/typebox/value'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

void t.test('the warning about a codec allows for a validator that strips in place', async (t) => {
  const { url, logs } = await startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => (data) => {
      const value = Value.Clean(schema as never, data)
      return Value.Check(schema as never, value) ? { value } : { error: new Error('invalid') }
    })
    addUntyped(app, {
      '/': {
        schema: { websocket: { send: Type.Object({ name: Type.String() }) } },
        websocketOptions: { codec: { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } },
        websocketHandler: { init: (_args, ws) => ws.push({ name: 'Ann', hash: 'secret' }) }
      }
    })
  })
  t.strictSame(await (await connect(t, url('/'))).nextJson(), { name: 'Ann' })
  t.equal(logs.length, 1)
  t.match(logs[0]?.msg, /^with a codec, the `send` schema strips no undeclared fields: /)
  t.match(logs[0]?.msg, /Ignore this if your validator strips in place/)
})
