// Wrappers around the client, its errors and routes, as programs for 0.5.0 write them.
import type { FastifyInstance, FastifyTypeProviderDefault, RouteGenericInterface } from 'fastify'
import type { WebsocketRouteHandler } from 'fastify-websock'
import { ReplyError, type Client, type ClientContract } from 'fastify-websock/client'

type Message = { event: 'add', amount: number, ref: string }
type Counter = Client<{ send: Message, receive: Message }>

export function forward (client: Counter): Counter {
  return { ...client, request: (...args) => client.request(...args) }
}

export function forwardAny<C extends ClientContract> (client: Client<C>): Client<C> {
  return { ...client, request: (...args) => client.request(...args) }
}

export const mock: Pick<Counter, 'request'> = {
  request: async ({ amount }) => ({ event: 'add', amount, ref: '1' })
}

interface HttpProblem {
  statusCode: number
  code: string
  message: string
  data: number
  issues: string[]
  procedure: number
}

export function toReplyError (problem: HttpProblem): ReplyError {
  return new ReplyError(problem)
}

export function mount<Route extends RouteGenericInterface> (app: FastifyInstance): void {
  app.get<Route>('/in', { websocketHandler: { handleIn () {} } })
  app.get<Route>('/out', { websocketHandler: { handleInfo () {} } })
  app.route<Route>({ method: 'GET', url: '/', websocketHandler: { handleInfo () {} } })
}

export function createHandler<Route extends RouteGenericInterface> (
): WebsocketRouteHandler<FastifyTypeProviderDefault, {}, Route, undefined> {
  return { handleInfo () {} }
}
