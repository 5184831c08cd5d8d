import t from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { connect } from '../../helpers/client.ts'
import { addUntyped, startServer, type Teardown } from '../../helpers/server.ts'

const said = Type.Object({ event: Type.Literal('said'), text: Type.String() })
const left = Type.Object({ event: Type.Literal('left') })
const json = JSON.stringify({ event: 'said', text: 'hello' })
const HINT = /Pass the message itself, without JSON\.stringify/

/** Returns the message of the error with which `init` closes its connection. */
async function failureOf (
  t: Teardown, send: object, init: (ws: any) => unknown
): Promise<string | undefined> {
  const { url, logs } = await startServer(t, (app) => {
    if (send instanceof z.ZodType) {
      app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
    }
    const websocketHandler = { init: (_args: unknown, ws: unknown) => init(ws) }
    addUntyped(app, { '/': { schema: { websocket: { send } }, websocketHandler } })
  })
  await (await connect(t, url('/'))).closed
  return logs.find(({ err }) => err?.code === 'FST_WEBSOCK_UNSENDABLE')?.err?.message
}

void t.test('the error for a message that is JSON already says so', async (t) => {
  for (const [name, send] of Object.entries({
    'an object': said,
    'a union': Type.Union([said, left]),
    'optional fields': Type.Partial(said),
    zod: z.object({ event: z.literal('said'), text: z.string() })
  })) {
    t.match(await failureOf(t, send, (ws) => { ws.send(json) }), HINT, name)
  }
})

void t.test('ws.push and a broadcast get the same hint', async (t) => {
  t.match(await failureOf(t, said, (ws) => ws.push(json)), HINT)
  t.match(await failureOf(t, said, (ws) => {
    ws.subscribe('room')
    ws.server.websock.broadcast('room', json)
  }), HINT)
})

void t.test('a string that is not JSON gets no such hint', async (t) => {
  const failure = await failureOf(t, said, (ws) => { ws.send('tick') })
  t.type(failure, 'string')
  t.notMatch(failure, /JSON\.stringify/)
})
