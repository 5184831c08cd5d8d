'use strict'

const { measureTable } = require('../harness/table')
const { RECEIPT_TOKEN } = require('../load/app/receipts')

const CONNECTIONS = 16
/** As in `app.js`. */
const WARM_UP_OPERATIONS = 20_000

const SOCKET_IO = {
  name: 'socket.io', server: 'app/socket.io', protocol: 'socket.io', socketIo: true
}
const APP = { task: 'app', variant: { schemas: 'zod' } }

/** Each row adds one layer to the row before it. The last is that of the `app` workload. */
const LAYERS = [
  bareRow('TCP socket, constant reply', { reader: 'constant' }),
  bareRow('JSON, middleware and zod', { reader: 'unchecked' }),
  bareRow('HTTP upgrade, frame parser', { reader: 'parser', isHttp: true }),
  ourRow('Connection', { task: 'rawLayer' }),
  ourRow('Codec', { task: 'codecLayer' }),
  { ...ourRow('Pub/sub', { task: 'codecLayer', variant: { hasTopics: true } }), needsRooms: true },
  ourRow('Procedure', { task: 'procedureLayer' }),
  ourRow('Middleware chain', { task: 'procedureLayer', variant: { hasMiddleware: true } }),
  ourRow('Schemas', APP),
  { ...ourRow('Receipts', APP), path: `/ws?${RECEIPT_TOKEN}` }
]

const TABLES = [
  { title: 'Query', load: { scenario: 'quote', inFlight: 1 }, hasRooms: false },
  { title: 'Leave and join', load: { scenario: 'navigate' }, hasRooms: true }
]

function bareRow (name, options) {
  return { name, server: 'layers/bare', protocol: 'ours', options }
}

function ourRow (name, options) {
  // The load generator answers no pings.
  const plugin = { heartbeatIntervalMs: 600_000 }
  return { name, server: 'ours', protocol: 'ours', options: { ...options, plugin } }
}

async function measureLayers ({ load, mode }, { title, load: argument, hasRooms }) {
  const layers = LAYERS.filter(({ needsRooms }) => hasRooms || !needsRooms)
    .map((row) => ({ ...row, options: { ...row.options, scenario: argument.scenario } }))
  const watchRooms = ({ name, protocol }) =>
    load.ask('watchRooms', { group: name, protocol })
  return {
    name: `layers: ${title}`,
    title: `${title}, layer by layer: CPU time`,
    unit: 'CPU µs',
    better: 'lower',
    ...await measureTable({
      load,
      mode: { ...mode, ...mode.layers },
      rows: [SOCKET_IO, ...layers, { ...SOCKET_IO, name: 'socket.io, again (A/A)', noise: true }],
      connections: CONNECTIONS,
      isCpu: true,
      warmUpOperations: WARM_UP_OPERATIONS,
      prepare: hasRooms ? watchRooms : undefined,
      ask: ({ protocol }) => ['scenario', { protocol, ...argument }]
    })
  }
}

/** What each layer between a TCP socket and a procedure adds to a query and to a join. */
module.exports = {
  name: 'layers',
  groups: [],
  async * run (context) {
    for (const table of TABLES) yield await measureLayers(context, table)
  }
}
