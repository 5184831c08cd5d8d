'use strict'

const TEXT = 0x81
const CLOSE = 0x88

/**
 * Calls `onText` for each text frame that a client has received since the 101. A close frame calls
 * `client.onEnd`. Frames must be ASCII, unfragmented and below 64 KiB.
 */
function readTextFrames (client, onText) {
  let unread = ''
  const read = (bytes) => {
    unread += bytes
    for (;;) {
      const [first, short, high, low] = Array.from(unread.slice(0, 4), (byte) => byte.charCodeAt(0))
      const head = short === 126 ? 4 : 2
      const end = head + (short === 126 ? high * 256 + low : short)
      if (!(unread.length >= end)) return
      const text = unread.slice(head, end)
      unread = unread.slice(end)
      if (first === CLOSE) return client.onEnd('the server sent a close frame')
      if (first === TEXT) onText(text)
    }
  }
  client.onBytes = (buffer, length) => read(buffer.latin1Slice(0, length))
  read(client.early)
}

module.exports = { readTextFrames }
