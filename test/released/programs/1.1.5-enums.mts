// Programs for 1.1.5 whose messages have a numeric enum, which is not a field of `on`.
import Fastify, { type FastifyTypeProviderDefault } from 'fastify'
import {
  defineWebsocketRoute, typed, type CallbacksOf, type ReplyContext, type WebsocketContext,
  type WebsocketHandler, type WebsocketTypes
} from 'fastify-websock'
import { drive } from 'fastify-websock/testing'

enum Op { Unspecified, Buy, Sell }
enum Priority { Low, High }

type Handler<Receive, State = number> = WebsocketHandler<{ Receive: Receive, State: State }>
type Fields<Receive> = Record<keyof NonNullable<Handler<Receive>['on']> & string, true>
type ReplyingWs<Reply> = WebsocketContext<any, any, number> & ReplyContext<Reply, number>

const app = Fastify()

// ── An enum that is only data

interface Say { event: 'say', priority: Priority, text: string }
interface Leave { event: 'leave', priority: Priority }

const saying: Handler<Say> = { on: { event: { say ({ text }) { text.trim() } } } }
export const reused: Handler<Say | Leave> = { on: { ...saying.on }, handleIn () {} }
export const replaced: Handler<Say | Leave> = {
  on: { ...saying.on, event: { say () {}, leave () {} } }
}

const chat = { websocket: { receive: typed<Say>() } }
export function callbacks<State> (): CallbacksOf<FastifyTypeProviderDefault, typeof chat, State> {
  return { say ({ priority }) { priority.toFixed() } }
}

// A later version of a route reuses the other callbacks, and has strings in place of the enum. The
// spread also copies the type of the absent `on`, which must therefore have no `priority`.
const notes = defineWebsocketRoute({
  schema: { websocket: { receive: typed<{ text: string, priority: Priority }>() } },
  websocketHandler: {
    init: (_args, ws) => ws.ok(0),
    handleIn ({ priority }) { priority.toFixed() }
  }
})
export const laterNotes = defineWebsocketRoute({
  schema: { websocket: { receive: typed<{ text: string, priority: 'low' | 'high' }>() } },
  websocketHandler: {
    ...notes.websocketHandler,
    guard () {},
    handleIn ({ priority }) { priority.trim() }
  }
})

// ── An enum that tells the members apart, beside a literal field

type Single = { event: 'trade', op: Op }
type Variants = { event: 'trade', op: Op.Buy } | { event: 'trade', op: Op.Sell }
type Named = { event: 'buy', op: Op.Buy } | { event: 'sell', op: Op.Sell }

export const fields: [Fields<Say | Leave>, Fields<Single>, Fields<Variants>, Fields<{ op: Op }>] =
  [{ event: true }, { event: true }, { event: true }, {}]

// The table for `op` is incomplete.
const on = { op: { [Op.Buy] () {} }, event: { trade () {} } }
export const twoTables: [Handler<Single>, Handler<Variants>] = [{ on }, { on }]

const named: Handler<Named> = { on: { event: { buy () {}, sell () {} } } }
export const moreEvents: Handler<Named | { event: 'ask', op: Op.Unspecified }> = {
  on: { ...named.on, event: { buy () {}, sell () {}, ask () {} } }
}

const variants: Handler<Variants> = { on: { event: { trade () {} } } }
export const moreVariants: Handler<Variants | { event: 'trade', op: Op.Unspecified }> = {
  on: { ...variants.on, event: { trade () {} } }
}

// ── Other fields and generic handlers

type Id = number & { readonly brand: 'id' }
interface Unusual {
  event: 'save'
  priority: Priority
  id: Id
  open: Priority | (number & {})
  anything: any
  nothing: never
  data: unknown
}

export const unusual: Handler<Unusual> = {
  on: { event: { save ({ id }, digits) { id.toFixed(digits) } } }
}
export const branded: Handler<{ op: Id } | { op: 'ping', at: number }> = {
  on: { op: { ping ({ at }) { at.toFixed() } } },
  handleIn () {}
}
export const codes: Handler<{ code: `${number}`, text: string } | { code: 'ping', at: number }> = {
  on: { code: { 200 ({ text }) { text.trim() }, ping ({ at }) { at.toFixed() } } },
  handleIn () {}
}
export const open: Handler<{ op: Op.Buy } | { op: number }> = {
  // @ts-expect-error -- `op` can be any number
  on: { op: { [Op.Buy] () {} } }
}

export function wrap<T extends WebsocketTypes> (handler: WebsocketHandler<T>): WebsocketHandler<T> {
  return { ...handler }
}

interface List<Item> { event: 'list', priority: Priority, items: Item[] }
export function lists<A, B> (): Handler<List<A> | List<B>> {
  return { on: { event: { list () {} } } }
}

// ── Workarounds: casts

type Buy = { op: Op.Buy, item: string }
type Trade = Buy | { op: Op.Sell, price: number }
const receive = typed<Trade>()

const table = { op: { [Op.Buy] ({ item }: Buy) { item.trim() }, [Op.Sell] () {} } }
export const casts: Array<Handler<Trade>> = [
  { on: table as any },
  { on: table as never },
  { on: table as {} },
  { on: table as NonNullable<Handler<Trade>['on']> }
]

// `Op.Unspecified` is never sent, and has no callback.
export const partial = { on: { op: { [Op.Buy] () {}, [Op.Sell] () {} } } } as Handler<{ op: Op }>

const replying: Handler<Trade> = {
  on: {
    op: {
      [Op.Buy]: (_message: Buy, count: number, ws: ReplyingWs<number>) => ws.reply(count),
      [Op.Sell] () {}
    }
  } as NonNullable<Handler<Trade>['on']>
}
app.get('/replies', {
  schema: { websocket: { receive, replies: { [Op.Buy]: typed<number>() } } },
  websocketHandler: replying
})

const small: Handler<Trade, { id: string }> = { on: table as any }
export const larger: Handler<Trade | { op: Op.Unspecified }, { id: string, count: number }> = {
  on: { ...small.on },
  handleIn () {}
}
export const narrower: Handler<Buy, { id: string }> = small

// ── Workarounds: `handleIn`, and plain numbers

const switching = {
  init: (_args, ws) => ws.ok(0),
  handleIn (message) {
    if (message.op === Op.Buy) message.item.trim()
  }
} satisfies Handler<Trade>
app.get('/switch', { schema: { websocket: { receive } }, websocketHandler: switching })

type PlainTrade = { op: 1, item: string } | { op: 2, price: number }
const plain: Handler<PlainTrade> = {
  on: { op: { [Op.Buy] ({ item }) { item.trim() }, [Op.Sell] () {} } }
}
app.get('/plain', { schema: { websocket: { receive } }, websocketHandler: plain })
app.get<{ Receive: PlainTrade }>('/generics', {
  schema: { websocket: { receive: typed<{ op: Op }>() } },
  websocketHandler: { on: { op: { [Op.Buy] ({ item }) { item.trim() }, [Op.Sell] () {} } } }
})

// ── Requests whose kinds are plain numbers

declare function store (row: Record<string, unknown>): { order: number }

const shop = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: typed<{ op: 1, count: number } | { op: 2 }>(),
      send: typed<{ op: 3 }>(),
      replies: { 1: typed<{ order: number }>(), 2: typed<{ error: string }>() }
    }
  },
  websocketHandler: {
    init: (_args, ws) => ws.ok(0),
    on: {
      op: {
        1: (message, _state, ws: ReplyingWs<{ order: number }>) => ws.reply(store(message)),
        2: (_message, _state, ws) => ws.stop()
      }
    }
  }
})

export async function order (count: number): Promise<number> {
  const result = await (await drive(shop)).request({ op: 1, count })
  if ('error' in result) throw new Error(result.error)
  return result.order
}
