'use strict'

const { authenticate, authorize, quote, zod } = require('../app/app')

/* What the query and the join of the `app` workload do, for the layers below procedures. */

/** The fields with which a join is answered. */
const JOINED = { topics: ['0123456789ab'], recovered: false, position: '' }

/** The members of each room. */
const rooms = new Map()

/** Stands in for the pub/sub methods of one connection's `ws`. */
class Member {
  subscribe (room) {
    rooms.set(room, (rooms.get(room) ?? new Set()).add(this))
  }

  unsubscribe (room) {
    const members = rooms.get(room)
    if (members.delete(this) && members.size === 0) rooms.delete(room)
  }
}

/** Handles the messages of one connection. If `member` is its `ws`, rooms are topics. */
class Responder {
  #member
  #roomByRef = new Map()

  constructor (member = new Member()) {
    this.#member = member
  }

  /** Returns a promise of the reply, or undefined for a leave. */
  respond (message) {
    if (message.$leave === undefined) return this.#call(message)
    this.#member.unsubscribe(this.#roomByRef.get(message.$leave))
    this.#roomByRef.delete(message.$leave)
  }

  async #call ({ $call, ref, input }) {
    const { user } = await authenticate()
    authorize(user)
    if ($call === 'quote') return { $reply: ref, result: await checkedQuote(input) }
    const { room } = zod.Room.parse(input)
    this.#member.subscribe(room)
    this.#roomByRef.set(ref, room)
    return { $reply: ref, ...JOINED }
  }
}

async function checkedQuote (input) {
  return zod.Quote.parse(await quote(zod.Order.parse(input)))
}

module.exports = { JOINED, Responder, checkedQuote }
