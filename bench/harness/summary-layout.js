'use strict'

/*
 * The tables of results in bench/README.md, which a run prints at its end.
 *
 * `columns` maps a key to its heading. Each line takes its figures from the measured table named by
 * `table`, and `rows` maps each column key to a row of that table. `show` is `ratio`, `value`,
 * or the key of one of the table's extra columns. A section's `shows` overrides it by column key.
 */

const PEERS = {
  byHand: '@fastify/websocket',
  socketIo: 'socket.io',
  ours: 'ours',
  bun: 'ours on Bun',
  elysia: 'Elysia on Bun'
}
const TYPED = { ...PEERS, byHand: '@fastify/websocket + ajv' }
const ASYNC = { ours: 'ours, async handler', bun: 'ours on Bun, async handler' }

const THROUGHPUT = {
  title: 'Throughput',
  columns: {
    ours: 'fastify-websock',
    byHand: '@fastify/websocket',
    socketIo: 'socket.io',
    bun: 'fastify-websock on Bun',
    elysia: 'Elysia on Bun'
  },
  lines: [
    ['typed JSON, one message in flight', 'json, ping-pong', TYPED],
    ['typed JSON, one in flight, async handler', 'json, ping-pong', ASYNC],
    ['typed JSON, 32 in flight', 'json, pipelined', TYPED],
    ['typed JSON, 32 in flight, async handler', 'json, pipelined', ASYNC],
    ['text echo, one message in flight', 'text, ping-pong', PEERS],
    ['text echo, 32 in flight', 'text, pipelined', PEERS],
    ['broadcast to 1,000', 'fan-out, 1000 × 1', PEERS],
    ['broadcast to 1,000, eight messages per tick', 'fan-out, 1000 × 8', PEERS],
    ['broadcast to 10,000', 'fan-out, 10000 × 1', PEERS]
  ].map(([workload, table, rows]) => ({ workload, table, rows, show: 'ratio' }))
}

const LARGE_BINARY = { ...PEERS, crossws: 'crossws', again: 'bare ws, again (A/A)', ws: 'bare ws' }
const LARGE_JSON = { ...TYPED, again: 'ws + ajv, again (A/A)', ws: 'ws + ajv' }

const LARGE_MESSAGES = {
  title: 'CPU time of large messages relative to `ws`',
  columns: {
    ours: 'fastify-websock',
    byHand: '@fastify/websocket',
    socketIo: 'socket.io',
    crossws: 'crossws',
    bun: 'fastify-websock on Bun',
    elysia: 'Elysia on Bun',
    again: '`ws` again (A/A)',
    ws: '`ws`, µs'
  },
  shows: { ws: 'value' },
  lines: ["app's heap", 'empty heap'].flatMap((heap) => [
    [`typed JSON, 200 kB, ${heap}`, `large-json, ${heap}`, LARGE_JSON],
    [`binary, 16 KiB, ${heap}`, `binary, ${heap}`, LARGE_BINARY],
    [`binary, 200 kB, ${heap}`, `large, ${heap}`, LARGE_BINARY]
  ]).map(([workload, table, rows]) => ({ workload, table, rows, show: 'ratio' }))
}

const REQUEST_PEERS = {
  mutation: 'ours, mutation, zod',
  query: 'ours, query, zod',
  typeBox: 'ours, mutation, TypeBox',
  socketIo: 'socket.io, acknowledgements, zod',
  trpc: 'tRPC, zod'
}

const REQUESTS = {
  title: 'Requests and replies',
  columns: {
    mutation: 'mutation, zod',
    query: 'query, zod',
    typeBox: 'mutation, TypeBox',
    socketIo: 'socket.io, zod',
    trpc: 'tRPC, zod'
  },
  lines: [
    ['one request in flight, µs', 'requests, 1'],
    ['32 requests in flight, µs', 'requests, 32']
  ].map(([workload, table]) => ({ workload, table, rows: REQUEST_PEERS, show: 'value' }))
}

const POLLING_PEERS = {
  ours: 'ours, polling', socketIo: 'socket.io, polling', websocket: 'ours, WebSocket'
}

const POLLING = {
  title: 'Long polling',
  columns: { ours: 'fastify-websock', socketIo: 'socket.io', websocket: 'over a WebSocket' },
  lines: [
    ['one request in flight, µs', 'polling, 1'],
    ['32 requests in flight, µs', 'polling, 32']
  ].map(([workload, table]) => ({ workload, table, rows: POLLING_PEERS, show: 'value' }))
}

const STREAM_PEERS = {
  ours: 'ours, stream, zod',
  typeBox: 'ours, stream, TypeBox',
  trpc: 'tRPC, zod'
}

const STREAMS = {
  title: 'Streams',
  columns: { ours: 'fastify-websock, zod', typeBox: 'fastify-websock, TypeBox', trpc: 'tRPC, zod' },
  lines: [
    ['a generator that never waits, µs per message', 'streams'],
    ['one message per event loop turn, µs per message', 'streams, paced']
  ].map(([workload, table]) => ({ workload, table, rows: STREAM_PEERS, show: 'value' }))
}

const JOIN = { ours: 'ours, join' }
const KEPT_JOIN = { ours: 'ours, join, with history' }

const JOINS = {
  title: 'Joins',
  columns: { ours: 'fastify-websock' },
  lines: [
    ['CPU time of a fan-out to 1,000, against `ws.subscribe`', 'joins, plain', 'ratio'],
    ['CPU time of a fan-out to 1,000 with history, against `ws.follow`', 'joins', 'ratio'],
    ['heap per join, bytes', 'join-memory', 'value'],
    ['heap per join with history, bytes', 'join-memory', 'value', KEPT_JOIN],
    ['deployment: time until all have rejoined, ms', 'rejoin', 'value'],
    ['deployment: failed joins', 'rejoin', 'joins'],
    ['deployment with a quarter of a core: time, ms', 'rejoin, throttled', 'value'],
    ['deployment with a quarter of a core: failed joins', 'rejoin, throttled', 'joins']
  ].map(([workload, table, show, rows = JOIN]) => ({ workload, table, rows, show }))
}

const CONNECTION_PEERS = { ...PEERS, ws: 'bare ws' }

const CONNECTIONS = {
  title: 'Connections',
  columns: { ours: 'fastify-websock', byHand: '@fastify/websocket', ws: 'bare ws' },
  lines: [
    ['upgrade, echo and close, per second', 'set-up'],
    ['heap per further idle connection, kB', 'idle-memory', 'heap'],
    ['heap per subscription, bytes', 'subscriptions'],
    ['CPU time per message sent by a timer, µs', 'timers'],
    ['p99 latency while another client floods, µs', 'quiet-beside-flood'],
    ['longest stall during compressed replies, ms', 'compression']
  ].map(([workload, table, show = 'value']) => ({ workload, table, rows: CONNECTION_PEERS, show }))
}

const NODES = {
  title: 'Multiple nodes',
  columns: { ours: 'fastify-websock', socketIo: 'socket.io' },
  lines: [
    ['two nodes over Redis', 'two-nodes', 'ours', 'socket.io, Redis adapter'],
    ['two nodes over PostgreSQL', 'postgres', 'ours', 'socket.io, PostgreSQL adapter'],
    ['two processes on one machine', 'two-processes', 'ours, localEngine',
      'socket.io, cluster adapter']
  ].map(([workload, table, ours, socketIo]) =>
    ({ workload, table, rows: { ours, socketIo }, show: 'value' }))
}

const KEPT = { ours: 'ours, a kept topic', baseline: 'ours' }
const ARRAY = { ours: 'ours', baseline: 'bare ws' }

const HISTORY = {
  title: 'Message history',
  columns: { ours: 'With history', baseline: 'Baseline' },
  lines: [
    ['CPU time per message, one subscriber, µs', 'kept, 1', KEPT],
    ['CPU time per message, 1,000 subscribers, µs', 'kept, 1000', KEPT],
    ['CPU time per message, 1,000 subscribers, Redis, µs', 'kept, 1000, over Redis', KEPT],
    ['replay of 100 messages to 1,000 clients, ms', 'kept, replay', ARRAY],
    ['heap per kept message of 80 bytes, bytes', 'kept, memory', ARRAY]
  ].map(([workload, table, rows]) => ({ workload, table, rows, show: 'value' }))
}

const RECOVERY_PEERS = {
  ours: 'ours',
  database: 'ours, localEngine with Database',
  socketIo: 'socket.io, connection state recovery'
}

const RECOVERY = {
  title: 'Recovery',
  columns: { ours: 'fastify-websock', database: 'with history in SQLite', socketIo: 'socket.io' },
  lines: [
    ['disconnections: messages lost, %', 'drops', 'missedPercent'],
    ['disconnections: median time to catch up, ms', 'drops', 'p50'],
    ['disconnections: p99 time to catch up, ms', 'drops', 'p99'],
    ['disconnections: CPU time per message, µs', 'drops', 'value'],
    ['deployment: time until all have recovered, ms', 'deploy', 'value'],
    ['deployment: messages lost', 'deploy', 'missed']
  ].map(([workload, table, show]) => ({ workload, table, rows: RECOVERY_PEERS, show }))
}

module.exports = [
  THROUGHPUT, LARGE_MESSAGES, REQUESTS, POLLING, STREAMS, JOINS, CONNECTIONS, NODES, HISTORY,
  RECOVERY
]
