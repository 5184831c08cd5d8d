import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import { topic, typed } from 'fastify-websock'

interface EndRoomOptions {
  /** The rooms that have ended. A `Set` is enough for one process; several need a database. */
  endedRooms: {
    has: (room: string) => boolean | Promise<boolean>
    add: (room: string) => unknown
  }
}

const Room = Type.String({ pattern: '^[\\w-]{1,64}$' })

const roomTopic = (room: string) => topic<{ Info: { endedRoom: string } }>(`room ${room}`)

/** `DELETE /rooms/:room` removes everybody from a room, on any node. Connections stay open. */
export const endRoom: FastifyPluginAsyncTypebox<EndRoomOptions> = async (app, { endedRooms }) => {
  app.get('/ws/meetings', {
    schema: {
      websocket: {
        receive: Type.Object({ event: Type.Literal('open'), room: Room }),
        send: Type.Object({ event: Type.Literal('said'), text: Type.String() }),
        info: typed<{ endedRoom: string }>(),
        joins: { open: Type.Null() }
      }
    },
    websocketHandler: {
      on: {
        event: {
          async open ({ room }, _state, ws) {
            ws.subscribe(roomTopic(room))
            await ws.subscriptionReady(roomTopic(room))
            if (await endedRooms.has(room)) {
              throw Object.assign(new Error('The room has ended'), { statusCode: 410 })
            }
            return ws.reply()
          }
        }
      },
      handleInfo ({ endedRoom }, _state, ws) {
        ws.unsubscribe(roomTopic(endedRoom))
      },
      // A room may have ended during a broker outage. The client reconnects and joins again.
      handleGap: (_gap, _state, ws) => ws.stop('restart')
    }
  })

  app.delete('/rooms/:room', {
    schema: { params: Type.Object({ room: Room }) }
  }, async ({ params: { room } }, reply) => {
    await endedRooms.add(room)
    app.websock.publish(roomTopic(room), { endedRoom: room })
    return reply.code(204).send()
  })
}
