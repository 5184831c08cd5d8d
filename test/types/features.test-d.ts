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
  send: z.discriminatedUnion('event', [
    z.object({ event: z.literal('counted'), cards: z.number() }),
    z.object({ event: z.literal('touched') })
  ])
}
const onCards: Callbacks<typeof cards> = {
  count: (_message, _state, ws) => ws.push({ event: 'counted', cards: 3 }),
  touch: (_message, _state, ws) => ws.push({ event: 'touched' })
}

const rooms = {
  receive: z.object({ event: z.literal('open') }),
  send: z.object({ event: z.literal('opened'), user: z.string() })
}
const onRooms: Callbacks<typeof rooms> = {
  open: (_message, { user }, ws) => ws.push({ event: 'opened', user })
}

const merged = {
  receive: z.discriminatedUnion('event', [cards.receive, rooms.receive]),
  send: z.union([cards.send, rooms.send])
}

withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: { websocket: merged },
  websocketHandler: {
    init: (_args, ws) => ws.ok<State>({ user: 'ann' }),
    on: { event: { ...onCards, ...onRooms } }
  }
})

type Changed<Change> = Callbacks<Omit<typeof merged, keyof Change> & Change>
type OpenById = z.ZodObject<{ event: z.ZodLiteral<'open'>, id: z.ZodString }>
declare const openById: Changed<{ receive: OpenById }>['open']

// @ts-expect-error the route cannot send what this callback sends
export const count: Changed<{ send: typeof rooms.send }>['count'] = onCards.count
// @ts-expect-error the route's message lacks a field that this callback reads
export const open: Callbacks<typeof merged>['open'] = openById
