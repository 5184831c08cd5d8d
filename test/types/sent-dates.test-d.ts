import { decode, encode } from '@msgpack/msgpack'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import {
  withTypeProvider, type BinaryCodec, type ContractOf, type SchemaContract
} from '../../src/index.ts'

const { defineWebsocketRoute } = withTypeProvider<ZodTypeProvider>()
const send = z.object({ at: z.date(), edits: z.array(z.object({ at: z.date().optional() })) })
const schema = { websocket: { send } }
const msgpack: BinaryCodec = { opcode: 'binary', decode, encode: (message) => encode(message) }

export const json = defineWebsocketRoute({
  schema,
  websocketOptions: { maxMessageDepth: 10 },
  websocketHandler: { init: (_args, ws) => ws.push({ at: new Date(), edits: [] }) }
})
declare const message: ContractOf<typeof json>['Send']
message.at satisfies string
message.edits[0]?.at satisfies string | undefined

export const packed = defineWebsocketRoute({
  schema, websocketOptions: { codec: msgpack }, websocketHandler: { init () {} }
})
declare const packedMessage: ContractOf<typeof packed>['Send']
packedMessage.at satisfies Date

export const inline = defineWebsocketRoute({
  schema,
  websocketOptions: {
    codec: { opcode: 'binary', decode: (data) => decode(data), encode: (each) => encode(each) }
  },
  websocketHandler: { init () {} }
})
declare const inlineMessage: ContractOf<typeof inline>['Send']
inlineMessage.at satisfies Date

declare const shared: SchemaContract<ZodTypeProvider, typeof schema, Date>['Send']
shared.at satisfies Date

defineWebsocketRoute({
  // @ts-expect-error There is no such option.
  websocketOptions: { maxDepth: 10 },
  websocketHandler: { init () {} }
})
