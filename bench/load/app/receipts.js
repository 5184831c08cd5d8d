'use strict'

const { maskedFrame } = require('../frames')

/** The query parameter with which this library's client asks for receipts by default. */
const RECEIPT_TOKEN = 'websock-handover=r'
/** The server adds digits to it in its first receipt. */
const FULL_TOKEN = /websock-handover=\d*r/
const SIGNAL_PREFIX = Buffer.from('websock-handover=')
/** A client with receipts gets a few of these before a large message. */
const ANNOUNCEMENT = Buffer.from('\x80')
const REQUEST_INTERVAL_MS = 1000

/** When each client has last requested a receipt. */
const requestedAtMs = new WeakMap()

/** True for a receipt or an announcement, which is no response to a call. */
function isSignal (payload) {
  if (payload.length === ANNOUNCEMENT.length) return payload.equals(ANNOUNCEMENT)
  return payload[0] === SIGNAL_PREFIX[0] && payload.includes(SIGNAL_PREFIX)
}

/** Requests a receipt once a second, if the first frame of the client's server was one. */
function requestReceiptIfDue (client) {
  const now = performance.now()
  if (now - (requestedAtMs.get(client) ?? 0) < REQUEST_INTERVAL_MS) return
  requestedAtMs.set(client, now)
  const [token] = FULL_TOKEN.exec(client.early) ?? []
  if (token !== undefined) client.write(maskedFrame('text', Buffer.from(token)))
}

module.exports = { RECEIPT_TOKEN, isSignal, requestReceiptIfDue }
