'use strict'

const { setImmediate: nextTurn } = require('node:timers/promises')
const { z } = require('../request')

/* The application of the `app` workload, which every library serves. */

const UNIT_PRICE = 4
const DAY_MS = 86_400_000

const CARDS = Array.from({ length: 1000 }, (_, number) => ({
  id: `card-${number}`,
  title: `Write the release notes, part ${number}`,
  author: 'ada@example.com',
  done: number % 3 === 0,
  votes: number % 17,
  createdAt: new Date(Date.UTC(2025, 0, 1) + number * (DAY_MS + 123)),
  updatedAt: new Date(Date.UTC(2026, 0, 1) + number * (DAY_MS + 7001))
}))

/** The first middleware. */
async function authenticate () {
  return { user: 'ada' }
}

/** The second middleware. */
function authorize (user) {
  if (user !== 'ada') throw new Error('forbidden')
  return { role: 'admin' }
}

async function quote ({ item, quantity }) {
  return { item, total: quantity * UNIT_PRICE }
}

async function list ({ count }) {
  return CARDS.slice(0, count)
}

/** Yields one token per event loop turn, as an LLM response does. */
async function * tokens ({ count }) {
  for (let left = count; left > 0; left--) {
    await nextTurn()
    yield { text: ' token' }
  }
}

const ZodCard = z.object({
  id: z.string(),
  title: z.string(),
  author: z.string(),
  done: z.boolean(),
  votes: z.int(),
  createdAt: z.date(),
  updatedAt: z.date()
})

const zod = {
  Order: z.object({ item: z.string().max(64), quantity: z.int().min(1) }),
  Quote: z.object({ item: z.string(), total: z.int() }),
  Count: z.object({ count: z.int() }),
  Card: ZodCard,
  Cards: z.array(ZodCard),
  Token: z.object({ text: z.string() }),
  Room: z.object({ room: z.string() })
}

/** What `announce` broadcasts to a room. */
const [CARD] = CARDS

/** Resolves with the port. */
async function listen (server) {
  await new Promise((resolve) => server.listen(0, '127.0.0.1', 4096, resolve))
  return server.address().port
}

module.exports = { CARD, authenticate, authorize, list, listen, quote, tokens, zod }
