/* What the tests of references need to send messages under a schema. */
import SerializerSelector from '@fastify/fast-json-stringify-compiler'
import { decode, encode } from '@msgpack/msgpack'
import type { Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { addUntyped, startServer } from '../../helpers/server.ts'
import type { Schema } from '../differential/send-schemas.ts'

export const text = { type: 'string' }
export const count = { type: 'number' }
const messagePack = { websocketOptions: { codec: { opcode: 'binary', encode, decode } } }

interface Setup {
  readonly shared?: readonly Schema[]
  readonly route?: object
}

/** Sends the message twice: a `count` that needs coercion leaves it to the serializer. */
export function onBothPaths (message: object): object[] {
  return [{ ...message, count: 1 }, { ...message, count: '1' }]
}

export async function sendAll (
  t: Test, send: object, messages: readonly object[], setup: Setup = {}
) {
  const { url } = await startServer(t, (app) => {
    for (const schema of setup.shared ?? []) app.addSchema(schema)
    const websocketHandler = {
      handleIn (_frame: unknown, _state: unknown, ws: any): unknown {
        ws.send(messages)
        return ws.stop()
      }
    }
    addUntyped(app, { '/': { schema: { websocket: { send } }, websocketHandler, ...setup.route } })
  }, { level: 'silent' })
  const client = await connect(t, url('/'))
  client.send('go')
  await client.closed
  return client.received.map((frame) =>
    typeof frame === 'string' ? JSON.parse(frame) : decode(frame))
}

export function objectOf (properties: object, more: object = {}): Schema {
  return { type: 'object', properties, ...more }
}

export const ROUTES: Record<string, () => object> = {
  JSON: () => ({}),
  MessagePack: () => messagePack,
  "the route's serializer": () => ({ serializerCompiler: SerializerSelector()({}, {}) })
}
