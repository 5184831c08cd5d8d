'use strict'

const { sayMessage } = require('../load/messages')

const KEEP = { messages: 100, ms: 600_000 }
const MESSAGE = JSON.parse(sayMessage(0))

/**
 * This library's tasks for joins. A client joins a room by its number, and a trigger broadcasts to
 * room 0. With `variant.isKept` the rooms have history, and with `variant.isTracked` presence.
 */
module.exports = {
  /** The baseline without a join: every connection is in room 0 from its start. */
  withoutJoin (context) {
    const { Go, Say } = require('./schemas')
    const { enter, go } = buildRooms(context)
    return {
      schema: { websocket: { receive: Go, send: Say } },
      websocketHandler: {
        init: async (_request, ws) => { await enter(ws, 0, ws.id) },
        on: { event: { go } }
      }
    }
  },

  join (context) {
    const { Go, Room, Say, Type } = require('./schemas')
    const { enter, go } = buildRooms(context)
    const open = context.websock.createProcedure().join({
      input: Room,
      output: Type.Null(),
      message: Say,
      async handler ({ room }, call) {
        await enter(call, room, call.ws.id)
        return null
      }
    })
    return {
      schema: { websocket: { receive: Go } },
      websocketHandler: { procedures: { open }, on: { event: { go } } }
    }
  }
}

function buildRooms ({ app, commands, topic, variant: { isKept = false, isTracked = false } }) {
  const topicOf = (room) => isKept ? topic(`room ${room}`, { keep: KEEP }) : `room ${room}`

  /** Stores two messages in each room, and resolves with the positions of the first ones. */
  commands.fillRooms = (count) => Promise.all(Array.from({ length: count }, async (_, room) => {
    const position = await app.websock.broadcast(topicOf(room), MESSAGE)
    await app.websock.broadcast(topicOf(room), MESSAGE)
    return position
  }))

  return {
    /** `scope` is `ws`, or the `call` of a join, which follows from the client's position. */
    async enter (scope, room, user) {
      if (isKept) await scope.follow(topicOf(room))
      else await scope.subscribe(topicOf(room))
      if (isTracked) scope.track(`members ${room}`, user)
    },

    go ({ count }) {
      const first = topicOf(0)
      for (let left = count; left > 0; left--) void app.websock.broadcast(first, MESSAGE)
    }
  }
}
