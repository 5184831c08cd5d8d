'use strict'

module.exports = [
  ...require('./app'),
  require('./layers'),
  require('./ping-pong'),
  require('./few'),
  require('./pipelined'),
  require('./requests'),
  require('./polling'),
  require('./streams'),
  ...require('./large-messages'),
  require('./set-up'),
  require('./idle-memory'),
  require('./timers'),
  require('./fan-out'),
  require('./joins'),
  require('./two-nodes'),
  require('./two-processes'),
  require('./postgres'),
  require('./subscriptions'),
  require('./join-memory'),
  require('./kept'),
  require('./drops'),
  require('./rejoin'),
  require('./quiet-beside-flood'),
  require('./compression')
]
