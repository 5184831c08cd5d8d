// Handlers that are typed apart from their route, as programs for 0.5.0 write them.
import Fastify from 'fastify'
import {
  defineWebsocketRoute, typed, type WebsocketHandler, type WebsocketTypes
} from 'fastify-websock'

type Message = { event: 'add', amount: number } | { event: 'reset' }
type Counter = WebsocketHandler<{ Receive: Message, Send: Message, State: number }>

const app = Fastify()
const schema = { websocket: { receive: typed<Message>(), send: typed<Message>() } }
declare const counter: Counter

app.get('/', { schema, websocketHandler: counter })
app.route({ method: 'GET', url: '/', schema, websocketHandler: counter })
app.get('/', {
  schema,
  websocketHandler: { ...counter, guard: (message) => app.log.info(message.event) }
})

export const route = defineWebsocketRoute({ schema, websocketHandler: counter })
app.get('/', { schema, websocketHandler: route.websocketHandler })
export const guarded = defineWebsocketRoute({
  schema,
  websocketHandler: { ...route.websocketHandler, guard: (message) => app.log.info(message.event) }
})

export function mount<Handler extends Counter> (websocketHandler: Handler): void {
  app.get('/', { schema, websocketHandler })
}

export function mountWithState<State> (websocketHandler: WebsocketHandler<{ State: State }>): void {
  app.get('/', { websocketHandler })
}

export function handleInGuard<T extends WebsocketTypes> (
  handler: WebsocketHandler<T>
): WebsocketHandler<T> {
  return { ...handler, guard: (message, state, ws) => handler.handleIn?.(message, state, ws) }
}

type WithHandleIn = Extract<Counter, { handleIn: object }>

export class Ignorer implements WithHandleIn {
  handleIn (): void {}
}

export interface Labelled extends WithHandleIn {
  readonly label: string
}
