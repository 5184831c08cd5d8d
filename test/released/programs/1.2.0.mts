// What 1.2.0 adds to 1.1.7.
import { defineWebsocketRoute, typed } from 'fastify-websock'
import { drive, type DriveOptions } from 'fastify-websock/testing'

// An auction with two deadlines, one of which a bid cancels
const endsAt = new Date('2030-01-01')
const auction = defineWebsocketRoute({
  schema: { websocket: { receive: typed<number>(), info: typed<'no bids' | 'over'>() } },
  websocketHandler: {
    init (_args, ws) {
      ws.postAt('over', endsAt)
      return ws.ok({ reminder: ws.postAt('no bids', endsAt.getTime() - 60_000) })
    },
    handleIn (_bid, { reminder }) {
      reminder.cancel()
    },
    handleInfo: (info, _state, ws) => ws.push(info)
  }
})

// A test that fails if the handler crashes
const options: DriveOptions<typeof auction> = { rejectOnError: true }
const driven = await drive(auction, options)
await driven.receive(100)
await driven.disconnect()
await driven.app.close()
