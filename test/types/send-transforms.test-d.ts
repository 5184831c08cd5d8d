import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { topic, withTypeProvider, type ContractOf, type SchemaContract } from '../../src/index.ts'
import { same } from './expect.ts'

const { defineWebsocketRoute } = withTypeProvider<ZodTypeProvider>()
const millis = z.codec(z.number(), z.date(), { decode: (ms) => new Date(ms), encode: Number })
const send = z.object({ tags: z.array(z.string()).transform((tags) => tags.join()), at: millis })
const schema = { websocket: { send } }

const given = { tags: ['a', 'b'], at: new Date(0) }
const transformed = { tags: 'a,b', at: new Date(0) }
const news = topic<{ Message: typeof given }>('news')

// The handler passes the input of a one-way transform, and the output of a codec.
export const route = defineWebsocketRoute({
  schema,
  websocketHandler: {
    init (_args, ws) {
      ws.send(given)
      // @ts-expect-error the schema would reject a string
      ws.send(transformed)
      ws.subscribe(news)
      ws.broadcast(news, given)
      // @ts-expect-error the schema would reject the messages of this topic
      ws.subscribe(topic<{ Message: typeof transformed }>('news'))
      return ws.push(given)
    },
    // @ts-expect-error the schema would reject a string
    handleIn: (_message, _state, ws) => ws.push(transformed)
  }
})

// The client gets the other side of each.
same<ContractOf<typeof route>['Send'], { at: number, tags: string }>(true)
same<SchemaContract<ZodTypeProvider, typeof schema>['Send'], { at: number, tags: string }>(true)

// A date that a transform returns arrives as a string.
export const dated = defineWebsocketRoute({
  schema: { websocket: { send: z.number().transform((ms) => new Date(ms)) } },
  websocketHandler: { init: (_args, ws) => ws.push(0) }
})
same<ContractOf<typeof dated>['Send'], string>(true)

// A schema with a type parameter keeps the types of its provider.
export function listOf<Item extends z.ZodType> (item: Item, items: Array<z.output<Item>>) {
  return defineWebsocketRoute({
    schema: { websocket: { send: z.object({ items: z.array(item) }) } },
    websocketHandler: { init: (_args, ws) => ws.send({ items }) ? undefined : ws.stop() }
  })
}
