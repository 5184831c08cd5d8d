'use strict'

/** Each connection sends 32 frames in one write and waits for all responses. */
module.exports = require('./small-messages')('pipelined', { inFlight: 32 })
