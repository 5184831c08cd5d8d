import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { withTypeProvider, type CallbacksOf } from '../../src/index.ts'

// Each feature types its callbacks with its own schema, and one route merges the features.

interface State { user: string }
type Callbacks<Feature> = CallbacksOf<ZodTypeProvider, { websocket: Feature }, State>

const cards = {
  receive: z.discriminatedUnion('event', [
    z.object({ event: z.literal('count') }),
    z.object({ event: z.literal('touch') })
  ]),
  send: z.object({ event: z.literal('touched') }),
  replies: { count: z.object({ cards: z.number() }) }
}
const onCards: Callbacks<typeof cards> = {
  count: (_message, _state, ws) => ws.reply({ cards: 3 }),
  touch: (_message, _state, ws) => ws.push({ event: 'touched' })
}

const rooms = {
  receive: z.object({ event: z.literal('open') }),
  send: z.object({ event: z.literal('said') }),
  joins: { open: z.string() }
}
const onRooms: Callbacks<typeof rooms> = { open: (_message, { user }, ws) => ws.reply(user) }

const merged = {
  receive: z.discriminatedUnion('event', [cards.receive, rooms.receive]),
  send: z.union([cards.send, rooms.send]),
  replies: cards.replies,
  joins: rooms.joins
}

withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: { websocket: merged },
  websocketHandler: {
    init: (_args, ws) => ws.ok<State>({ user: 'ann' }),
    on: { event: { ...onCards, ...onRooms } }
  }
})

type Changed<Change> = Callbacks<Omit<typeof merged, keyof Change> & Change>
type Longer = z.ZodObject<{ cards: z.ZodNumber, columns: z.ZodNumber }>

// @ts-expect-error the route's reply has another field
export const count: Changed<{ replies: { count: Longer } }>['count'] = onCards.count
// @ts-expect-error the route declares a request, and this callback does not reply
export const touch: Changed<{ replies: { touch: z.ZodNull } }>['touch'] = onCards.touch
// @ts-expect-error the route does not declare a join
export const open: Changed<{ joins: {} }>['open'] = onRooms.open
