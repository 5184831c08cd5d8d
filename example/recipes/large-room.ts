import { randomUUID } from 'node:crypto'
import {
  Type, type FastifyPluginAsyncTypebox, type Static, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure, topic, type PresenceDiff } from 'fastify-websock'

const MAX_NICKS = 50

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Summary = Type.Object({ count: Type.Integer(), nicks: Type.Array(Type.String()) })

const procedure = createProcedure<{ State: { nick: string }, TypeProvider: TypeBoxTypeProvider }>()

/**
 * Sends each room at most one presence summary per second, however many users come and go.
 *
 * Anyone can watch any room under any nick. In production, authenticate, and authorize the join.
 */
export const largeRoom: FastifyPluginAsyncTypebox = async (app) => {
  // The name is unique to this process, so each client gets one summary and not one per process.
  const processId = randomUUID()
  const summariesOf = (roomTopic: string) =>
    topic<{ Message: Static<typeof Summary> }>(`summary ${processId} ${roomTopic}`)

  const changedTopics = new Set<string>()
  const listener = {
    handlePresence (diff: PresenceDiff) {
      changedTopics.add(diff.topic)
    }
  }

  function sendSummaries (): void {
    for (const roomTopic of changedTopics) {
      // A user with several connections counts once.
      const nicks = new Set(app.websock.presence(roomTopic).map(({ key }) => key))
      app.websock.broadcast(summariesOf(roomTopic), {
        count: nicks.size,
        nicks: [...nicks].slice(0, MAX_NICKS)
      })
      if (nicks.size === 0) {
        app.websock.unsubscribe(roomTopic, listener)
      }
    }
    changedTopics.clear()
  }

  const timer = setInterval(sendSummaries, 1000).unref()
  app.addHook('onClose', async () => clearInterval(timer))

  const watch = procedure.join({
    input: Type.Object({ room: Name }),
    message: Summary,
    async handler ({ room }, call) {
      const roomTopic = `large room ${room}`
      await call.subscribe(summariesOf(roomTopic))
      app.websock.subscribe(roomTopic, listener)
      call.track(roomTopic, call.state.nick)
      // A second join on the same connection changes no presence, but needs a summary too.
      changedTopics.add(roomTopic)
    }
  })

  app.get('/ws/large-rooms', {
    schema: { querystring: Type.Object({ nick: Name }) },
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ nick: query.nick }),
      procedures: { watch }
    }
  })
}
