'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { FrameReceiver } = require('./frame-receiver')
const { maskedFrame } = require('./frames')
const { SNAPSHOT_REQUEST } = require('./messages')

const REQUEST = maskedFrame('text', Buffer.from(SNAPSHOT_REQUEST))
const PROBE = maskedFrame('text', Buffer.from('probe'))
const PROBE_PAUSE_MS = 1

/**
 * All clients but the first request a snapshot at once. Meanwhile the first keeps sending a short
 * message that the server echoes. The result is its longest round trip in milliseconds.
 */
function measureStall ([prober, ...requesters]) {
  return new Promise((resolve, reject) => {
    const before = readUsage()
    let missing = requesters.length
    let longestMs = 0
    let probedAtMs
    const probe = () => {
      probedAtMs = performance.now()
      prober.write(PROBE)
    }
    const onEcho = () => {
      longestMs = Math.max(longestMs, performance.now() - probedAtMs)
      if (missing > 0) return setTimeout(probe, PROBE_PAUSE_MS)
      const after = readUsage()
      const more = { totalMs: after.atMs - before.atMs }
      resolve({ value: longestMs, loadCpu: cpuShare(before, after), more })
    }
    const receive = (client, onComplete) =>
      new FrameReceiver(client, { onComplete, onError: reject }).start()
    receive(prober, onEcho)
    for (const client of requesters) {
      receive(client, () => { missing-- })
      client.write(REQUEST)
    }
    probe()
  })
}

module.exports = { measureStall }
