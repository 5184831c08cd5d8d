// What 1.0.0 adds to 0.7.0.
import Fastify from 'fastify'
import websock, {
  defineWebsocketRoute, typed, type ConnectionLogField, type ContractOf, type WebsocketOptions
} from 'fastify-websock'
import { connect } from 'fastify-websock/client'

// A shutdown that handles the queued messages
const finishing: WebsocketOptions = { shutdownMessages: 'finish' }
const field: ConnectionLogField = 'messagesUnhandled'

const route = defineWebsocketRoute({
  schema: { websocket: { receive: typed<{ text: string }>(), send: typed<{ text: string }>() } },
  websocketOptions: finishing,
  websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
})

const app = Fastify()
await app.register(websock, { shutdownMessages: 'drop' })
app.get('/ws', route)
app.log.info(`The entry of a closed connection has the field ${field}`)

// A client that stops sending before the server closes
const client = connect<ContractOf<typeof route>>('ws://localhost/ws', {
  handover: true,
  ping: true
})
client.send({ text: 'Hello' })
