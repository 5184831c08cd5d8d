'use strict'

const BARE_WS = { name: 'bare ws', server: 'ws' }
const BARE_WS_AGAIN = { ...BARE_WS, name: 'bare ws, again (A/A)', noise: true }
const FASTIFY_WEBSOCKET = { name: '@fastify/websocket', server: 'fastify-websocket' }
const CROSSWS = { name: 'crossws', server: 'crossws' }
const OURS = { name: 'ours', server: 'ours' }
const SOCKET_IO = { name: 'socket.io', server: 'socket.io', socketIo: true, payload: 'event' }
const TRPC = { name: 'tRPC, zod', server: 'trpc' }
const ELYSIA = { name: 'Elysia on Bun', server: 'elysia', runtime: 'bun' }
const OURS_ON_BUN = { ...OURS, name: 'ours on Bun', runtime: 'bun' }

/** Assigns a server task to rows. The first row of each list is the baseline of its table. */
function rowsFor (task, rows) {
  return rows.map((row) => ({ ...row, options: { task, ...row.options } }))
}

/** Text messages, echoed unchanged. */
const ECHO_ROWS = rowsFor('echo', [
  BARE_WS,
  BARE_WS_AGAIN,
  FASTIFY_WEBSOCKET,
  OURS,
  { ...OURS, name: 'ours, async handler', options: { asynchronous: true } },
  CROSSWS
])

const BINARY_ROWS = rowsFor('echo', [
  BARE_WS, BARE_WS_AGAIN, FASTIFY_WEBSOCKET, OURS, CROSSWS, OURS_ON_BUN, ELYSIA
])

const WS_WITH_AJV = { ...BARE_WS, name: 'ws + ajv' }
const FASTIFY_WEBSOCKET_WITH_AJV = { ...FASTIFY_WEBSOCKET, name: '@fastify/websocket + ajv' }

/** Messages are parsed, validated and serialized. The baseline only echoes them. */
const JSON_ROWS = [
  ...rowsFor('echo', [BARE_WS, BARE_WS_AGAIN]),
  ...rowsFor('json', [
    WS_WITH_AJV,
    FASTIFY_WEBSOCKET_WITH_AJV,
    OURS,
    { ...OURS, name: 'ours, async handler', options: { asynchronous: true } },
    { ...SOCKET_IO, note: 'no validation' },
    OURS_ON_BUN,
    { ...OURS_ON_BUN, name: 'ours on Bun, async handler', options: { asynchronous: true } },
    ELYSIA
  ])
]

/** Here the baseline parses, validates and serializes too. */
const LARGE_JSON_ROWS = rowsFor('largeJson', [
  WS_WITH_AJV,
  { ...WS_WITH_AJV, name: 'ws + ajv, again (A/A)', noise: true },
  FASTIFY_WEBSOCKET_WITH_AJV,
  OURS,
  { ...SOCKET_IO, payload: 'large-event', options: { task: 'json' }, note: 'no validation' },
  OURS_ON_BUN,
  ELYSIA
])

function procedureRow (kind, schemas, options) {
  const variant = { kind, schemas }
  return { ...OURS, name: `ours, ${kind}, ${schemas}`, options: { ...options, variant } }
}

/** The zod rows validate request and response. TypeBox serializes the response instead. */
const REQUEST_ROWS = [
  ...rowsFor('procedure', [
    procedureRow('mutation', 'zod'),
    { ...procedureRow('mutation', 'zod'), name: 'ours, mutation, zod, again (A/A)', noise: true },
    procedureRow('query', 'zod'),
    procedureRow('mutation', 'TypeBox')
  ]),
  ...rowsFor('requests', [{ ...SOCKET_IO, name: 'socket.io, acknowledgements, zod' }, TRPC])
]

const STREAM_ROWS = rowsFor('stream', [
  procedureRow('stream', 'zod'),
  { ...procedureRow('stream', 'zod'), name: 'ours, stream, zod, again (A/A)', noise: true },
  procedureRow('stream', 'TypeBox'),
  TRPC
])

// These receivers send nothing, so after 30 s a heartbeat ping would arrive among the messages.
const NO_PINGS = { plugin: { heartbeatIntervalMs: 600_000 } }

const SOCKET_IO_POLLING = {
  ...SOCKET_IO, name: 'socket.io, polling', polls: true, options: { transport: 'polling' }
}
const POLLING_ROWS = [
  ...rowsFor('requests', [
    SOCKET_IO_POLLING,
    { ...SOCKET_IO_POLLING, name: 'socket.io, polling, again (A/A)', noise: true }
  ]),
  ...rowsFor('procedure', [
    {
      ...procedureRow('mutation', 'zod', { plugin: { ...NO_PINGS.plugin, longPolling: true } }),
      name: 'ours, polling',
      polls: true
    },
    { ...procedureRow('mutation', 'zod', NO_PINGS), name: 'ours, WebSocket' }
  ])
]

const FAN_OUT_ROWS = [
  ...rowsFor('fanOut', [
    BARE_WS,
    BARE_WS_AGAIN,
    { name: "Node's sockets alone", server: 'net', note: 'no library: one write each' },
    FASTIFY_WEBSOCKET,
    { ...OURS, options: NO_PINGS }
  ]),
  ...rowsFor('publish', [
    {
      ...OURS,
      options: NO_PINGS,
      name: 'ours, publish',
      note: 'through each connection\'s handler'
    }
  ]),
  ...rowsFor('fanOut', [
    { ...SOCKET_IO, note: 'encodes JSON' },
    { ...OURS_ON_BUN, options: NO_PINGS },
    { ...ELYSIA, note: 'pub/sub built into Bun' }
  ])
]

const TWO_NODES = [{ role: 'publishes' }, { role: 'receives' }]
const SOCKET_IO_WITH_REDIS = { ...SOCKET_IO, name: 'socket.io, Redis adapter', nodes: TWO_NODES }
const ACROSS_ROWS = rowsFor('across', [
  SOCKET_IO_WITH_REDIS,
  { ...SOCKET_IO_WITH_REDIS, name: 'socket.io, Redis adapter, again (A/A)', noise: true },
  { ...OURS, nodes: TWO_NODES, options: NO_PINGS }
])

/** With `relays`, the harness forwards IPC messages, as the primary of `node:cluster` does. */
const SOCKET_IO_IN_CLUSTER = {
  ...SOCKET_IO, name: 'socket.io, cluster adapter', nodes: TWO_NODES, relays: true
}
const PROCESSES_ROWS = rowsFor('across', [
  SOCKET_IO_IN_CLUSTER,
  { ...SOCKET_IO_IN_CLUSTER, name: 'socket.io, cluster adapter, again (A/A)', noise: true },
  { ...OURS, name: 'ours, Redis on a Unix socket', options: NO_PINGS },
  { ...OURS, name: 'ours, localEngine', options: { ...NO_PINGS, group: 'bench' } }
].map((row) => ({ ...row, nodes: TWO_NODES })))

const REDIS_ENGINE = { name: 'redisEngine on a Unix socket', server: 'engine', nodes: TWO_NODES }
const ENGINE_ROWS = [
  REDIS_ENGINE,
  { ...REDIS_ENGINE, name: 'redisEngine, again (A/A)', noise: true },
  { ...REDIS_ENGINE, name: 'localEngine', options: { group: 'bench-engine' } }
]

const LOG_ROWS = [
  REDIS_ENGINE,
  { ...REDIS_ENGINE, name: 'redisEngine, again (A/A)', noise: true },
  {
    ...REDIS_ENGINE,
    name: 'localEngine with node:sqlite',
    options: { group: 'bench-log', hasDatabase: true }
  }
]

const SUBSCRIPTION_ROWS = rowsFor('subscribe', [BARE_WS, BARE_WS_AGAIN, OURS, SOCKET_IO])

const KEPT_ROWS = [
  ...rowsFor('plain', [
    { ...OURS, options: NO_PINGS },
    { ...OURS, options: NO_PINGS, name: 'ours, again (A/A)', noise: true }
  ]),
  ...rowsFor('kept', [{ ...OURS, options: NO_PINGS, name: 'ours, a kept topic' }])
]

/** `variant` is that of `ours-joins.js`. */
function joinRow (variant, name = 'ours, join') {
  return { ...OURS, name, options: { task: 'join', ...NO_PINGS, variant } }
}

function joinFanOutRows (name, variant) {
  const baseline = { ...OURS, name, options: { ...NO_PINGS, variant } }
  const again = { ...baseline, name: `${name}, again (A/A)`, noise: true }
  return [...rowsFor('withoutJoin', [baseline, again]), { ...joinRow(variant), joins: true }]
}

const PLAIN_JOIN_ROWS = joinFanOutRows('ours, subscribe', {})
const KEPT_JOIN_ROWS = joinFanOutRows('ours, follow', { isKept: true })
const JOIN_MEMORY_ROWS = [joinRow({}), joinRow({ isKept: true }, 'ours, join, with history')]
const REJOIN_ROWS = [joinRow({ isKept: true, isTracked: true })]

const REPLAY_ROWS = rowsFor('replay', [
  { ...BARE_WS, note: 'a loop over an array' },
  { ...BARE_WS_AGAIN, note: 'a loop over an array' },
  OURS
])

const SOCKET_IO_WITH_RECOVERY = { ...SOCKET_IO, name: 'socket.io, connection state recovery' }
const DROPS_ROWS = rowsFor('drops', [
  SOCKET_IO_WITH_RECOVERY,
  { ...SOCKET_IO_WITH_RECOVERY, name: 'socket.io, again (A/A)', noise: true },
  OURS
])
const DEPLOY_ROWS = rowsFor('drops', [
  SOCKET_IO_WITH_RECOVERY,
  OURS,
  { ...OURS, name: 'ours, localEngine', options: { group: 'bench-deploy' } },
  {
    ...OURS,
    name: 'ours, localEngine with Database',
    options: { group: 'bench-deploy-kept', hasDatabase: true }
  }
])

const KEPT_MEMORY_ROWS = rowsFor('keep', [
  { ...BARE_WS, note: 'an array of strings' },
  OURS
])

const QUIET_ROWS = rowsFor('echo', [BARE_WS, BARE_WS_AGAIN, FASTIFY_WEBSOCKET, OURS])

const COMPRESSION_ROWS = rowsFor('snapshot', [
  { ...BARE_WS, options: { perMessageDeflate: true } },
  { ...BARE_WS_AGAIN, options: { perMessageDeflate: true } },
  { ...OURS, options: { plugin: { ...NO_PINGS.plugin, compress: true } } }
]).map((row) => ({ ...row, compresses: true }))

const SET_UP_ROWS = [
  ...rowsFor('setUp', [
    FASTIFY_WEBSOCKET,
    { ...FASTIFY_WEBSOCKET, name: '@fastify/websocket, again (A/A)', noise: true },
    OURS
  ]),
  ...rowsFor('echo', [
    { ...BARE_WS, note: 'no hook, no schema' },
    { ...CROSSWS, note: 'no hook, no schema' }
  ])
]

const IDLE_ROWS = rowsFor('idle', [BARE_WS, BARE_WS_AGAIN, FASTIFY_WEBSOCKET, OURS])

const TIMER_ROWS = rowsFor('timer', [BARE_WS, BARE_WS_AGAIN, OURS])

module.exports = {
  ACROSS_ROWS,
  BINARY_ROWS,
  COMPRESSION_ROWS,
  REPLAY_ROWS,
  DEPLOY_ROWS,
  DROPS_ROWS,
  ECHO_ROWS,
  ENGINE_ROWS,
  FAN_OUT_ROWS,
  IDLE_ROWS,
  JOIN_MEMORY_ROWS,
  JSON_ROWS,
  KEPT_JOIN_ROWS,
  KEPT_MEMORY_ROWS,
  KEPT_ROWS,
  LARGE_JSON_ROWS,
  LOG_ROWS,
  PLAIN_JOIN_ROWS,
  POLLING_ROWS,
  PROCESSES_ROWS,
  QUIET_ROWS,
  REJOIN_ROWS,
  REQUEST_ROWS,
  SET_UP_ROWS,
  STREAM_ROWS,
  SUBSCRIPTION_ROWS,
  TIMER_ROWS
}
