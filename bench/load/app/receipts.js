'use strict'

const { maskedFrame } = require('../frames')

/** The query parameter with which this library's client asks for receipts by default. */
const RECEIPT_TOKEN = 'websock-handover=281029984852459r'
const TOKEN_BYTES = Buffer.from(RECEIPT_TOKEN)
/** A client with receipts gets a few of these before a large message. */
const ANNOUNCEMENT = Buffer.from('\x80')
const REQUEST = maskedFrame('text', TOKEN_BYTES)
const REQUEST_INTERVAL_MS = 1000

/** When each client has last requested a receipt. */
const requestedAtMs = new WeakMap()

/** True for a receipt or an announcement, which is no response to a call. */
function isSignal (payload) {
  if (payload.length === ANNOUNCEMENT.length) return payload.equals(ANNOUNCEMENT)
  return payload[0] === TOKEN_BYTES[0] && payload.includes(TOKEN_BYTES)
}

/** Requests a receipt once a second, if the first frame of the client's server was one. */
function requestReceiptIfDue (client) {
  if (!client.early.includes(RECEIPT_TOKEN)) return
  const now = performance.now()
  if (now - (requestedAtMs.get(client) ?? 0) < REQUEST_INTERVAL_MS) return
  requestedAtMs.set(client, now)
  client.write(REQUEST)
}

module.exports = { RECEIPT_TOKEN, isSignal, requestReceiptIfDue }
