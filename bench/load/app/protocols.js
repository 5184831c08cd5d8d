'use strict'

const { maskedFrame } = require('../frames')

/** This library's client has this window, and acknowledges each time it has read half of it. */
const WINDOW = 128

const frame = (text) => maskedFrame('text', Buffer.from(text))
const json = (value) => frame(JSON.stringify(value))

const OUR_KINDS = { tokens: { kind: 'stream', window: WINDOW }, watch: { kind: 'join', since: '' } }
/** The refs of this library's client have 15 digits. */
const ourRef = (id) => `${1e14 + id}`
/** Its queries and mutations are numbered. */
const ourSequence = (id) => ({ sequence: `${ourRef(0)}:${id}` })
const TRPC_METHODS = { tokens: 'subscription', watch: 'subscription', announce: 'mutation' }

/**
 * What the client of each library sends, and which responses carry no data.
 *
 * - `calls(name, ids, input)` returns the bytes of one call per id.
 * - `leave(id, room)` returns the bytes that end a call of `watch`.
 * - `started` is a part of the response to `watch`.
 * - `aroundStream` and `afterLeave` have a part of each further response.
 */
const PROTOCOLS = {
  ours: {
    calls: each((name, id, input) =>
      json({ $call: name, ...OUR_KINDS[name] ?? ourSequence(id), ref: ourRef(id), input })),
    leave: (id) => json({ $leave: ourRef(id) }),
    acknowledge: (id, count) => json({ $ack: ourRef(id), count }),
    started: '"topics":',
    aroundStream: ['"$reply":'],
    afterLeave: []
  },
  ws: {
    calls: each((name, id, input) => json({ $call: name, ref: `${id}`, input })),
    leave: (_id, room) => json({ $call: 'leave', input: { room } }),
    started: '"$reply":',
    aroundStream: ['"$reply":'],
    afterLeave: []
  },
  trpc: buildTrpc((input) => input),
  'trpc, superjson': buildTrpc((input) => ({ json: input })),
  orpc: {
    calls: each((name, id, input) =>
      json({ id: `${id}`, kind: 'request', json: { url: `/${name}`, body: { json: input } } })),
    leave: (id) => json({ id: `${id}`, kind: 'cancel' }),
    started: '"standard-server":"event-stream"',
    aroundStream: ['"standard-server":"event-stream"', '"event":"close"'],
    afterLeave: []
  },
  'socket.io': {
    calls: each((name, id, input) => frame(`42${id}${JSON.stringify([name, input])}`)),
    leave: (_id, room) => frame(`42${JSON.stringify(['leave', room])}`),
    started: '[null]',
    aroundStream: ['[null]'],
    afterLeave: []
  },
  http: {
    calls: each((name, _id, input) => {
      const body = JSON.stringify(input)
      return Buffer.from(`POST /${name} HTTP/1.1\r\nHost: 127.0.0.1\r\n` +
        `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    })
  }
}

function each (call) {
  return (name, ids, input) => Buffer.concat(ids.map((id) => call(name, id, input)))
}

function buildTrpc (transform) {
  return {
    calls (path, ids, input) {
      const method = TRPC_METHODS[path] ?? 'query'
      const calls = ids.map((id) => ({ id, method, params: { path, input: transform(input) } }))
      // tRPC's client sends the calls of one tick as an array in one frame.
      return json(calls.length === 1 ? calls[0] : calls)
    },
    leave: (id) => json({ id, method: 'subscription.stop' }),
    started: '"started"',
    aroundStream: ['"started"', '"stopped"'],
    afterLeave: ['"stopped"']
  }
}

module.exports = { PROTOCOLS, WINDOW }
