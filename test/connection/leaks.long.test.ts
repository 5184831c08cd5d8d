import { connect } from 'node:net'
import { constants, deflateRawSync } from 'node:zlib'
import t from 'tap'
import { NO_JIT_FLAGS } from '../helpers/memory.ts'
import { RawClient, binary, closeFrame, frame, handshake, text } from '../helpers/raw.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { startServerProcess } from '../helpers/server-process.ts'

/** An odd number, for the median. */
const ROUNDS = 3
/** The connections of one round. */
const CONNECTIONS = CAMPAIGN ? 16_700 : 800
const WARM_UP = CAMPAIGN ? 2000 : 800
/**
 * The most heap growth of the median round, in bytes for each connection: less than one leaked
 * entry of a Map or Set (about 100). A leak adds to every round, late compilation only to some.
 */
const MAX_BYTES_EACH = 42
/** The most sockets, requests, signals and timers after each churn: 3 were measured. */
const MAX_OBJECTS = 8
/** These connections stay open while the others come and go. */
const BYSTANDERS = CAMPAIGN ? 500 : 50
/** The number of workers. Each opens its next connection when its previous one has ended. */
const WORKERS = CAMPAIGN ? 500 : 50
/** Compiled code would outweigh a leak in a small round. See `disableJit`. */
const JIT_FLAGS = CAMPAIGN ? [] : NO_JIT_FLAGS
/** Ends a wait for the server that hangs. */
const HANG_TIMEOUT_MS = 120_000

/** One way for a connection to open, be used and close. */
interface Scenario {
  readonly request: string
  /** What the client must get: the status, the messages, the close code. */
  readonly expected: string
  /** Bytes that are sent in the packet of the handshake. */
  readonly firstFrames?: Uint8Array
  /** When the client acts. Default: after the echo. */
  readonly when?: 'at once' | 'open'
  readonly act?: (client: RawClient) => void
  /** If false, the client ignores pings and close frames, so the server must destroy the socket. */
  readonly answers?: boolean
  /** The longest time without an event. */
  readonly quietMs?: number
}

const HELLO = text('hello')
const DEFLATE = { 'Sec-WebSocket-Extensions': 'permessage-deflate' }
// Long enough that the server compresses it too.
const finishFlush = constants.Z_SYNC_FLUSH
const DEFLATED = deflateRawSync('hello'.repeat(500), { finishFlush }).subarray(0, -4)
const resets = ({ socket }: RawClient): void => { socket.resetAndDestroy() }
const echo = handshake('/echo')

type Act = Uint8Array | ((client: RawClient) => void)
const toAct = (act: Act): Scenario['act'] =>
  typeof act === 'function' ? act : (client) => { client.write(act) }

/** Sends a greeting, and acts after its echo. */
const echoed = (act: Act, expected: string, path = '/echo'): Scenario => ({
  request: handshake(path),
  firstFrames: HELLO,
  act: toAct(act) as () => void,
  expected: `101 hello ${expected}`.trimEnd()
})
const deflate = (bytes: Uint8Array, code: string): Scenario => ({
  request: handshake('/deflate', DEFLATE),
  firstFrames: frame(1, DEFLATED, { rsv: 4 }),
  act: toAct(bytes) as () => void,
  expected: `101 ${DEFLATED.toString()} ${code}`
})
const refused = (path: string, expected: string, headers = {}): Scenario =>
  ({ request: handshake(path, headers), expected })
const reset = (path: string, when: NonNullable<Scenario['when']>, expected: string): Scenario =>
  ({ request: handshake(path), when, act: resets, expected })

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'client closes with a code': echoed(closeFrame(4001, 'bye'), '4001'),
  'client closes without a code': echoed(closeFrame(), '1005'),
  'client closes, and terminate is slow': echoed(closeFrame(1000), '1000', '/echo?slow'),
  'client ends TCP without a close frame': echoed(({ socket }) => { socket.end() }, ''),
  'client resets': echoed(resets, ''),
  'client resets, and terminate is slow': echoed(resets, '', '/echo?slow'),
  'client resets while a callback runs': echoed((client) => {
    client.socket.write(text('busy'), () => resets(client))
  }, ''),
  'client resets during an async init': reset('/init-slow', 'open', '101'),
  'client resets during a hook': reset('/slow-hook', 'at once', ''),
  'client resets right away': reset('/echo', 'at once', ''),
  'client sends and closes in the packet of the handshake': {
    request: echo,
    firstFrames: Buffer.concat([HELLO, closeFrame(1000)]),
    expected: '101 hello 1000'
  },
  'handler stops': echoed(text('stop'), '1000'),
  'handler stops after an async init': echoed(text('stop'), '1000', '/init-slow'),
  'handler stops and the client never answers': { ...echoed(text('stop'), '1000'), answers: false },
  'handler stops with infos and frames waiting':
    echoed(Buffer.concat([text('infos'), ...Array<Buffer>(20).fill(HELLO)]), '4000'),
  'a timer stops': echoed(text('restart'), '1012'),
  'handler stops while its connection is paused': echoed(text('paused'), '1000'),
  'handler throws': echoed(text('throw'), '1011'),
  'handler throws, and terminate is slow': echoed(text('throw'), '1011', '/echo?slow'),
  'handler rejects': echoed(text('reject'), '1011'),
  'handler returns nonsense': echoed(text('nonsense'), '1011'),
  'client closes after a ping and a message to another connection':
    echoed(Buffer.concat([frame(9, 'ping'), text('neighbour'), closeFrame(1000)]), 'told 1000'),
  'init throws': { request: handshake('/init-throws'), firstFrames: HELLO, expected: '101 1011' },
  'reserved opcode': echoed(frame(3), '1002'),
  'lone continuation': echoed(frame(0, 'x'), '1002'),
  'invalid UTF-8': echoed(frame(1, Buffer.from([0xff, 0xfe])), '1007'),
  'a message too big': echoed(binary(new Uint8Array(65)), '1009', '/small'),
  'rate limit': echoed(Buffer.concat([HELLO, HELLO]), 'hello 1008', '/limited'),
  idle: echoed(() => {}, '1000', '/idle'),
  'no answer to a heartbeat': { ...echoed(() => {}, '', '/heartbeat'), answers: false },
  'deflate, closed by the client': deflate(closeFrame(1000), '1000'),
  'invalid deflate data': deflate(frame(1, Buffer.from([0xff, 0xff, 0xff]), { rsv: 4 }), '1007'),
  'refused by a hook': { ...refused('/forbidden', '401'), firstFrames: HELLO },
  'refused by a hook that fails': refused('/fails', '500'),
  'refused by a schema': refused('/schema', '400'),
  'refused for its origin': refused('/echo', '403', { Origin: 'https://elsewhere.example' }),
  'refused for its version': refused('/echo', '426', { 'Sec-WebSocket-Version': '8' }),
  'refused for its key': refused('/echo', '400', { 'Sec-WebSocket-Key': 'none' }),
  'no upgrade at all': refused('/echo', '426', { Upgrade: undefined, Connection: 'close' }),
  'no such route': refused('/nowhere', '404'),
  'a hook that never answers': refused('/stuck', '503')
}

/** Runs one connection. Resolves with what its client got, rejects after `quietMs` of silence. */
function runConnection (
  port: number,
  { request, firstFrames = Buffer.alloc(0), when, act, answers = true, quietMs = 60_000 }: Scenario,
  alive: Set<RawClient>
): Promise<string> {
  return new Promise((resolve, reject) => {
    const client = new RawClient(connect({ port, host: '127.0.0.1' }))
    const { socket } = client
    alive.add(client)
    let acted = act === undefined
    const actOnce = (): void => { acted = true; act?.(client) }
    const begin = Buffer.concat([Buffer.from(request), firstFrames])
    socket.write(begin, () => { if (when === 'at once') actOnce() })
    socket.on('data', () => {
      const frames = client.frames()
      if (!acted && (when === 'open' ? client.head !== '' : frames.length > 0)) return actOnce()
      if (!acted || !answers) return
      const opcode = frames.at(-1)?.opcode
      if (opcode === 8) socket.end(closeFrame(1000))
      else if (opcode === 9) socket.write(frame(10))
    })
    socket.setTimeout(quietMs, () => {
      reject(new Error(`stalled: ${request.slice(0, 40)} ${describe(client)}`))
      socket.destroy()
    })
    socket.on('close', () => {
      alive.delete(client)
      resolve(describe(client))
    })
  })
}

/** What the client got: the status, the messages, the close code. */
function describe (client: RawClient): string {
  if (client.size === 0) return ''
  const words = client.frames().filter(({ opcode }) => opcode < 9).map(({ opcode, payload }) =>
    opcode !== 8 ? payload.toString() : payload.length < 2 ? 1005 : payload.readUInt16BE(0))
  return [client.status, ...words].join(' ')
}

type Report = Record<'inits' | 'terminates' | 'doubled' | 'peak' | 'connections' | 'heapUsed' |
  'external' | 'rss', number> & { cpu: NodeJS.CpuUsage, resources: object, listeners: object }

// The server uses at least 1 ms of one core for each connection: 50,000 take 50 to 300 s.
const TIMEOUT_MS = 460_000
t.setTimeout(TIMEOUT_MS + 10_000)

const TITLE = `${ROUNDS} times ${CONNECTIONS} connections leak nothing, however they close`

void t.test(TITLE, { timeout: TIMEOUT_MS }, async (t) => {
  // The server counts its objects with `v8.queryObjects`, which is experimental.
  const flags = ['--expose-gc', '--disable-warning=ExperimentalWarning', ...JIT_FLAGS]
  const server = await startServerProcess(t, 'churn-server.js', flags)
  const alive = new Set<RawClient>()
  t.teardown(() => { for (const { socket } of alive) socket.destroy() })
  const scenarios = Object.entries(SCENARIOS)
  const wrong: Record<string, number> = {}
  const run = async (name: string, scenario: Scenario): Promise<void> => {
    const saw = await runConnection(server.port, scenario, alive)
    if (saw !== scenario.expected) wrong[`${name}: ${saw}`] = (wrong[`${name}: ${saw}`] ?? 0) + 1
  }
  const churn = async (connections: number): Promise<void> => {
    const leave = await gather((scenario) => run('a bystander', scenario))
    let left = connections - BYSTANDERS
    await Promise.all(Array.from({ length: WORKERS }, async () => {
      while (left > 0) await run(...(scenarios[left-- % scenarios.length] as [string, Scenario]))
    }))
    await leave()
  }
  await churn(WARM_UP)
  const before = await server.ask<Report>('report', HANG_TIMEOUT_MS)
  const reports = [before]
  for (let round = 0; round < ROUNDS; round++) {
    await churn(CONNECTIONS)
    reports.push(await server.ask<Report>('report', HANG_TIMEOUT_MS))
  }
  const after = reports.at(-1) as Report
  for (const { heapUsed, external, rss, cpu: { user, system } } of reports) {
    const sizes = `heap ${mib(heapUsed)} external ${mib(external)} RSS ${mib(rss)} MiB`
    t.comment(`${sizes}, CPU ${Math.round((user + system) / 1e6)} s`)
  }
  t.strictSame(wrong, {}, 'each client got the expected frames')
  t.ok(after.peak >= BYSTANDERS + 1, `at least ${BYSTANDERS} were open at once`)
  t.equal(after.connections, 0, 'no socket is left')
  t.ok(after.inits > (ROUNDS * CONNECTIONS) / 2, 'more than half of them had a state')
  t.strictSame([after.terminates, after.doubled], [after.inits, 0], 'one terminate per init')
  t.strictSame(after.listeners, before.listeners, 'no listener has leaked')
  // Immediates and timers are those of the report itself.
  const own = { Immediate: 0, Timeout: 0 }
  t.strictSame({ ...after.resources, ...own }, { ...before.resources, ...own }, 'no open handles')
  const objects = await server.ask<Record<string, number>>('objects', HANG_TIMEOUT_MS)
  t.equal(Object.keys(objects).length, 5)
  for (const [name, count] of Object.entries(objects)) {
    t.ok(count <= MAX_OBJECTS, `${count} ${name} objects are left`)
  }
  for (const kind of ['heapUsed', 'external'] as const) {
    const growths = reports.slice(1).map((report, i) => report[kind] - (reports[i] as Report)[kind])
      .sort((a, b) => a - b)
    const median = growths[(ROUNDS - 1) / 2] as number
    const text = `the median round added ${median} bytes to ${kind}`
    t.ok(median < MAX_BYTES_EACH * CONNECTIONS, text)
  }
  await server.ask<number>('close')
  t.equal(await server.exited, 0, 'nothing keeps the process alive')
})

/** Opens the bystanders. Resolves with a function that makes them send again and disconnect. */
async function gather (join: (scenario: Scenario) => Promise<void>): Promise<() => Promise<void>> {
  const inside: RawClient[] = []
  let gathered: Promise<unknown> = Promise.resolve()
  await new Promise<void>((resolve, reject) => {
    const scenario: Scenario = {
      ...echoed((client) => { if (inside.push(client) === BYSTANDERS) resolve() }, 'hello 1000'),
      quietMs: 200_000
    }
    gathered = Promise.all(Array.from({ length: BYSTANDERS }, () => join(scenario)))
    gathered.catch(reject)
  })
  return async () => {
    for (const client of inside) client.write(Buffer.concat([HELLO, closeFrame(1000)]))
    await gathered
  }
}

function mib (bytes: number): string {
  return (bytes / 1048576).toFixed(2)
}
