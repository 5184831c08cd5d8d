'use strict'

const TEXT = 0x81
const CONTENT_LENGTH = /content-length: (\d+)/

/**
 * Calls `onResponse` with the payload of each WebSocket message or HTTP response of a client. The
 * payload is valid only during the call. Anything but a whole text frame calls `client.onEnd`.
 */
function readResponses (client, isHttp, onResponse) {
  const locate = isHttp ? locateHttpBody : locateFramePayload
  /** Copies of the chunks of an incomplete response. */
  let chunks = []
  let missingBytes = 0
  client.onBytes = (buffer, length) => {
    let bytes = buffer.subarray(0, length)
    if (length < missingBytes) {
      missingBytes -= length
      chunks.push(Buffer.from(bytes))
      return
    }
    if (chunks.length > 0) bytes = Buffer.concat([...chunks, bytes])
    let next = locate(bytes)
    for (; next !== undefined && next.end <= bytes.length; next = locate(bytes)) {
      if (!isHttp && bytes[0] !== TEXT) return client.onEnd('expected a text frame')
      onResponse(bytes.subarray(next.start, next.end))
      bytes = bytes.subarray(next.end)
    }
    chunks = bytes.length > 0 ? [Buffer.from(bytes)] : []
    missingBytes = next === undefined ? 0 : next.end - bytes.length
  }
}

/** Returns `{ start, end }`, or undefined if the head is incomplete. */
function locateFramePayload (bytes) {
  const short = bytes[1]
  const start = short === 127 ? 10 : short === 126 ? 4 : 2
  if (bytes.length < start) return undefined
  if (short === 127) return { start, end: start + bytes.readUInt32BE(6) }
  return { start, end: start + (short === 126 ? bytes.readUInt16BE(2) : short) }
}

function locateHttpBody (bytes) {
  const headEnd = bytes.indexOf('\r\n\r\n')
  if (headEnd < 0) return undefined
  const start = headEnd + 4
  return { start, end: start + Number(CONTENT_LENGTH.exec(bytes.latin1Slice(0, headEnd))[1]) }
}

module.exports = { readResponses }
