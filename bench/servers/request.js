'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')

// All servers use the same copy of zod, so that they pay the same for validation.
const { z } = createRequire(join(__dirname, '../../package.json'))('zod')

/** The fields of a request, and its response, in the `requests` workload. */
const Order = z.object({ item: z.string().max(64), quantity: z.int().min(1) })
const Receipt = z.object({ item: z.string(), total: z.int() })

const UNIT_PRICE = 4

/** The application code, which every server awaits. */
async function buy ({ item, quantity }) {
  return { item, total: quantity * UNIT_PRICE }
}

module.exports = { Order, Receipt, buy, z }
