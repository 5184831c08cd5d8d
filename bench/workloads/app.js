'use strict'

const { measureOpenConnections } = require('../harness/open-connections')
const { measureTable } = require('../harness/table')
const { RECEIPT_TOKEN } = require('../load/app/receipts')

const CONNECTIONS = 16
const MEMBERS = 1000
const BUSY_ROOM = { members: 200, senders: 10 }
const QUIET_ROOM = { members: 10, pauseMs: 2 }
/** With one message per system call, code runs less often per second, and is optimized later. */
const SLOW_WARM_UP = 1.5
/**
 * Every server has a spike of CPU time between 10,000 and 12,000 operations. With a warm-up by time
 * alone, the slower servers would be measured inside it.
 */
const WARM_UP_OPERATIONS = 20_000

const BARE_WS = { name: 'bare ws', server: 'app/ws', protocol: 'ws' }
const BARE_WS_AGAIN = { ...BARE_WS, name: 'bare ws, again (A/A)', noise: true }
const ZOD = ourRow('zod')
const TYPEBOX = ourRow('TypeBox')
const TRPC = { name: 'tRPC', server: 'app/trpc', protocol: 'trpc' }
/** For results with dates, which arrive as dates with fastify-websock and oRPC. */
const TRPC_WITH_DATES = {
  ...TRPC, protocol: 'trpc, superjson', options: { hasSuperjson: true }, note: 'superjson'
}
const ORPC = { name: 'oRPC', server: 'app/orpc', protocol: 'orpc' }
const SOCKET_IO = {
  name: 'socket.io', server: 'app/socket.io', protocol: 'socket.io', socketIo: true
}
const FASTIFY = { name: 'Fastify route', server: 'app/fastify', protocol: 'http', isHttp: true }

const CALL_ROWS = [BARE_WS, ZOD, TYPEBOX, TRPC, ORPC, SOCKET_IO]
const LIST_ROWS = [BARE_WS, ZOD, TYPEBOX, TRPC_WITH_DATES, ORPC, SOCKET_IO, FASTIFY]
const BROADCAST_ROWS = [BARE_WS, ZOD, TRPC_WITH_DATES, ORPC, SOCKET_IO]
const ROOM_ROWS = [BARE_WS, ZOD, TRPC, ORPC, SOCKET_IO]

/**
 * `load` is the argument of `measureScenario`, and `rooms` that of `watchRooms`. An operation that
 * `isLong` takes milliseconds, so it is warmed up by time alone.
 */
const TABLES = [
  {
    group: 'queries',
    title: 'Query, one in flight',
    rows: [...CALL_ROWS, FASTIFY, BARE_WS_AGAIN],
    load: { scenario: 'quote', inFlight: 1 },
    warmUpFactor: SLOW_WARM_UP
  },
  {
    group: 'queries',
    title: 'Query, 32 in flight',
    rows: CALL_ROWS,
    load: { scenario: 'quote', inFlight: 32 }
  },
  {
    group: 'lists',
    title: 'List of 100 rows',
    rows: LIST_ROWS,
    load: { scenario: 'list', count: 100 },
    connections: 4,
    isLong: true
  },
  {
    group: 'lists',
    title: 'List of 1,000 rows',
    rows: [...LIST_ROWS, BARE_WS_AGAIN],
    load: { scenario: 'list', count: 1000 },
    connections: 2,
    isLong: true
  },
  { group: 'tokens', title: 'Token of a stream', rows: CALL_ROWS, load: { scenario: 'tokens' } },
  {
    group: 'rooms',
    title: 'Broadcast, per member',
    rows: BROADCAST_ROWS,
    load: { scenario: 'announce', senders: 1 },
    connections: MEMBERS + 1,
    rooms: { senders: 1 }
  },
  {
    group: 'busy-room',
    title: 'Broadcast in a busy room, per member',
    rows: BROADCAST_ROWS,
    load: { scenario: 'announce', senders: BUSY_ROOM.senders },
    connections: BUSY_ROOM.members + BUSY_ROOM.senders,
    rooms: { senders: BUSY_ROOM.senders }
  },
  {
    group: 'rooms',
    title: 'Leave and join',
    rows: ROOM_ROWS,
    load: { scenario: 'navigate' },
    warmUpFactor: SLOW_WARM_UP,
    rooms: { senders: 0 }
  }
]

function ourRow (schemas) {
  // The load generator answers no pings.
  const options = { task: 'app', variant: { schemas }, plugin: { heartbeatIntervalMs: 600_000 } }
  const path = `/ws?${RECEIPT_TOKEN}`
  return { name: `ours, ${schemas}`, server: 'ours', protocol: 'ours', path, options }
}

async function measureCpu ({ load, mode }, table) {
  const { title, rows, connections = CONNECTIONS, rooms, warmUpFactor = 1, isLong = false } = table
  const { warmUpCpuMs } = mode.app
  return {
    name: `app: ${title}`,
    title: `${title}: CPU time`,
    unit: 'CPU µs',
    better: 'lower',
    ...await measureTable({
      load,
      mode: { ...mode, ...mode.app, warmUpCpuMs: warmUpCpuMs && warmUpCpuMs * warmUpFactor },
      rows,
      connections,
      isCpu: true,
      warmUpOperations: isLong ? 0 : WARM_UP_OPERATIONS,
      prepare: rooms && (({ name, protocol }) =>
        load.ask('watchRooms', { group: name, protocol, ...rooms })),
      ask: ({ protocol }) => ['scenario', { protocol, ...table.load }]
    })
  }
}

/** The time from the request for a broadcast until the last member has it, on an idle server. */
async function measureQuietRoom ({ load, mode }) {
  const { members, pauseMs } = QUIET_ROOM
  return {
    name: 'quiet-room',
    title: `Latency of a broadcast in a quiet room of ${members}`,
    unit: 'p50 µs',
    better: 'lower',
    ...await measureTable({
      load,
      mode,
      rows: [BARE_WS, ZOD, SOCKET_IO, BARE_WS_AGAIN],
      connections: members + 1,
      prepare: ({ name, protocol }) =>
        load.ask('watchRooms', { group: name, protocol, senders: 1 }),
      ask: ({ protocol }) => ['scenario', { protocol, scenario: 'announce', senders: 1, pauseMs }]
    })
  }
}

async function measureHeap ({ load, mode }) {
  const { connections } = mode.app
  const measure = async ({ server, row, bytesPerConnection }) => {
    const before = await server.memory()
    await load.ask('watchRooms', { group: row.name, protocol: row.protocol })
    const after = await server.memory()
    const joined = bytesPerConnection.heap + (after.heap - before.heap) / connections
    return { value: bytesPerConnection.heap / 1000, more: { joined: joined / 1000 } }
  }
  return {
    name: 'app: heap',
    title: `Heap per connection, of ${connections.toLocaleString('en')}`,
    unit: 'idle, kB',
    better: 'lower',
    columns: [{ name: 'in one room, kB', key: 'joined' }],
    ...await measureOpenConnections({
      load, against: mode.against, rows: ROOM_ROWS, rounds: 1, connections, measure
    })
  }
}

/** One application on each library: the figures of the performance page. */
module.exports = [
  ...[...new Set(TABLES.map(({ group }) => group))].map((name) => ({
    name,
    groups: ['app'],
    async * run (context) {
      for (const table of TABLES) {
        if (table.group === name) yield await measureCpu(context, table)
      }
    }
  })),
  {
    name: 'heap',
    groups: ['app'],
    async * run (context) { yield await measureHeap(context) }
  },
  {
    name: 'quiet-room',
    groups: [],
    async * run (context) { yield await measureQuietRoom(context) }
  }
]
