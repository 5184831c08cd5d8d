'use strict'

/** Each connection waits for the response before it sends again, so system calls dominate. */
module.exports = require('./small-messages')('ping-pong', {})
