'use strict'

/** Ping-pong with so few connections that both sides are often idle, so any delay shows. */
module.exports = require('./small-messages')('few', { connections: 4 })
