import Fastify, {
  type FastifyInstance, type FastifyTypeProvider, type FastifyTypeProviderDefault,
  type RouteGenericInterface, type RouteShorthandOptions
} from 'fastify'
import {
  defineWebsocketRoute,
  type DefineWebsocketRoute, type WebsocketHandler, type WebsocketHandlerObject,
  type WebsocketRouteHandler, type WebsocketShorthandOptions, type WebsocketTypes
} from '../../src/index.ts'

// Generic code around handlers. The conditions on the type of their procedures stay unresolved.

const app = Fastify()

export function withLogging<T extends WebsocketTypes> (
  handler: WebsocketHandler<T>
): WebsocketHandler<T> {
  return { ...handler, terminate: () => {} }
}

export function withGuard<T extends WebsocketTypes> (
  handler: WebsocketHandler<T>
): WebsocketHandler<T> {
  return { ...handler, guard: (message, state, ws) => handler.guard?.(message, state, ws) }
}

export function createSilent<T extends WebsocketTypes> (): WebsocketHandler<T> {
  return { handleIn () {} }
}

export function createStateful<State, Receive> (
  onMessage: (message: Receive, state: State) => void
): WebsocketHandler<{ State: State, Receive: Receive }> {
  return { guard: (message, state) => onMessage(message, state), handleIn () {} }
}

export function mount<RG extends RouteGenericInterface> (instance: FastifyInstance): void {
  instance.get<RG>('/', { websocketHandler: { handleIn () {} } })
}

export function buildHandler<TP extends FastifyTypeProvider, S, RG> (
): WebsocketRouteHandler<TP, S, RG, number> {
  return { handleIn () {} }
}

export function defineStateful<State> (websocketHandler: WebsocketHandler<{ State: State }>) {
  return defineWebsocketRoute({ websocketHandler })
}

export const defineSmall: DefineWebsocketRoute<FastifyTypeProviderDefault> = (route) =>
  ({ ...defineWebsocketRoute(route), websocketOptions: { maxMessageBytes: 100 } })

export function toOptions (options: WebsocketShorthandOptions): RouteShorthandOptions {
  app.get('/', options)
  return options
}

export function plain<R, S> (): WebsocketHandlerObject<unknown, unknown, unknown, R, S, 1, 1> {
  return { handleIn () {} }
}

declare const partial: Omit<WebsocketHandler<{ State: number }>, 'on' | 'handleIn'>
declare const complete: Required<WebsocketHandler<{ State: number }>>
app.get('/', { websocketHandler: { ...partial, handleIn () {} } })
app.get('/', { websocketHandler: complete })
