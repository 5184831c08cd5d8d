'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')
const { setImmediate: nextTurn } = require('node:timers/promises')
const { sayMessage } = require('../load/messages')

// All servers use the same copy of zod, so that they pay the same for validation.
const { z } = createRequire(join(__dirname, '../../package.json'))('zod')

/** The fields of a request, and its response, in the `requests` workload. */
const Order = z.object({ item: z.string().max(64), quantity: z.int().min(1) })
const Receipt = z.object({ item: z.string(), total: z.int() })

/** The input of a stream, and its messages, in the `streams` workload. */
const StreamInput = z.object({ count: z.int(), isPaced: z.boolean() })
const Say = z.object({ type: z.literal('say'), id: z.int(), text: z.string() })

const UNIT_PRICE = 4
const MESSAGE = JSON.parse(sayMessage(0))

/** The application code, which every server awaits. */
async function buy ({ item, quantity }) {
  return { item, total: quantity * UNIT_PRICE }
}

/** The source of a stream. `check` is for a library that does not validate messages itself. */
async function * generateMessages ({ count, isPaced }, check = (message) => message) {
  for (let left = count; left > 0; left--) {
    if (isPaced) await nextTurn()
    yield check(MESSAGE)
  }
}

module.exports = { Order, Receipt, Say, StreamInput, buy, generateMessages, z }
