// Exports without annotations. With `declaration`, TypeScript must be able to name their types.
import Fastify from 'fastify'
import {
  defineWebsocketRoute, typed, type ContractOf, type RequestStartMessage
} from 'fastify-websock'
import type { AsyncApiMessage } from 'fastify-websock/asyncapi'
import { connect } from 'fastify-websock/client'
import { drive, type DriveOptions } from 'fastify-websock/testing'

type Message = { event: 'add', ref: string } | { event: 'watch', ref: string }

const route = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: typed<Message>(),
      send: typed<Message>(),
      answer: typed<{ allow: boolean }>(),
      replies: { add: typed<number>() },
      joins: { watch: typed<string>() }
    }
  },
  websocketHandler: { handleIn () {} }
})

export const client = connect<ContractOf<typeof route>>('ws://localhost')
export const copy = { ...client }
export const sum = client.request({ event: 'add' })
export const withoutReplies = { ...connect<{ send: Message, receive: Message }>('ws://localhost') }
export const untyped = { ...connect('ws://localhost') }

const app = Fastify()
export const health = { ...app.websock.stats(), uptime: process.uptime() }

export const toLogEntry = (message: RequestStartMessage) => ({ ...message, time: Date.now() })
export const withTitle = (message: AsyncApiMessage) => ({ title: message.name, ...message })

export const driven = { ...await drive(route) }
export const withTimeout = <R,>(options: DriveOptions<R>) => ({ timeoutMs: 500, ...options })
