// A sender that awaits `ws.drained()` keeps its connection, wherever it runs and whatever else is
// sent. The links are Unix sockets, because loopback TCP takes 4 MB at once.
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect as connectPlain } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import t, { type Test } from 'tap'
import WebSocket from 'ws'
import websock from '../../../src/index.ts'
import { skipOnWindows } from '../../helpers/browser.ts'
import { FUZZ_SEED, pick, randomFrom } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { buildApp, HTTPS } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'
import { addPacingRoute, PLACES, type Workload } from './pacing-route.ts'

interface Cell extends Workload {
  readonly replies: number
  readonly slowPeer: 'close' | 'wait' | 'drop'
  readonly compress: boolean
  readonly tls: boolean
  readonly client: 'fast' | 'lags' | 'never reads'
}

const MAX_BYTES = 256 * 1024
const RANDOM_CELLS = CAMPAIGN ? 400 : 30
const random = randomFrom(FUZZ_SEED)

const LARGE_BESIDE_BROADCASTS = {
  senders: 1,
  messages: 2,
  messageBytes: 600_000,
  broadcasts: 10,
  replies: 0,
  replyBytes: 0,
  slowPeer: 'close',
  compress: false,
  client: 'lags'
} as const

const cells: Cell[] = [
  ...PLACES.flatMap((place) =>
    [false, true].map((tls) => ({ place, tls, ...LARGE_BESIDE_BROADCASTS }))),
  ...Array.from({ length: RANDOM_CELLS }, drawCell)
]

for (const cell of cells) {
  const title = `seed ${FUZZ_SEED}: ${JSON.stringify(cell)}`
  const check = cell.client === 'never reads' ? checkMemory : checkDelivery
  void t.test(title, { skip: skipOnWindows('Unix sockets') }, (t) => check(t, cell))
}

function drawCell (): Cell {
  const messageBytes = pick(random, [15_000, 100_000, 170_000, 300_000, 1_200_000])
  const client = pick(random, ['fast', 'lags', 'lags', 'never reads'] as const)
  // Further senders share `maxBufferedBytes` with the other traffic.
  const senders = pick(random, [1, 2, 8].filter((n) => (n - 1) * messageBytes <= MAX_BYTES / 2))
  const totalBytes = client === 'never reads' ? 20_000_000 : 800_000
  return {
    place: pick(random, PLACES),
    senders,
    messages: Math.max(2, Math.ceil(totalBytes / senders / messageBytes)),
    messageBytes,
    ...pick(random, [
      { broadcasts: 0, replies: 0, replyBytes: 0 },
      { broadcasts: 10, replies: 0, replyBytes: 0 },
      { broadcasts: 0, replies: 10, replyBytes: 200 },
      { broadcasts: 0, replies: 1, replyBytes: 600_000 }
    ]),
    slowPeer: pick(random, ['close', 'close', 'wait', 'drop'] as const),
    compress: random(4) === 0,
    tls: random(2) === 0,
    client
  }
}

async function checkDelivery (t: Test, cell: Cell): Promise<void> {
  const { server, socket, received } = await start(t, cell)
  const { ws } = server
  const isAlone = cell.senders === 1 && cell.broadcasts + cell.replies === 0
  const total = cell.senders * cell.messages + cell.broadcasts + cell.replies + 1
  socket.resume()
  await until(() => received.length + ws.droppedMessages >= total || ws.signal.aborted)

  t.equal(ws.signal.aborted, false, 'the connection is open')
  if (cell.slowPeer !== 'drop' || isAlone) t.equal(received.length, total)
  const outOfOrder = received.filter(({ from, index }, position) =>
    received.slice(0, position).some((earlier) => earlier.from === from && earlier.index >= index))
  t.strictSame(outOfOrder, [])
  if (!isAlone) return
  t.ok(server.mostBytesWhenDrained <= MAX_BYTES / 2, 'ws.drained has waited')
  if (cell.place.startsWith('task')) t.equal(received[0]?.from, 'result')
}

async function checkMemory (t: Test, cell: Cell): Promise<void> {
  const { server, socket } = await start(t, cell)
  const { ws } = server
  // Data stays in the buffer only when the kernel takes no more.
  await until(() => ws.bufferedBytes > MAX_BYTES / 4)
  await turns()
  const limit = 2 * cell.messageBytes + cell.replyBytes + 2 * MAX_BYTES
  t.ok(ws.bufferedBytes <= limit, `${ws.bufferedBytes} bytes are buffered`)
  t.equal(server.finishedSenders, 0, 'the senders wait')
  socket.terminate()
  await until(() => server.finishedSenders === cell.senders)
}

/** Returns when the workload has started. Only a fast client has read any of it by then. */
async function start (t: Test, cell: Cell) {
  const { place, slowPeer, compress, tls } = cell
  const folder = mkdtempSync(join(tmpdir(), 'pacing-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'app.sock')
  const { app } = buildApp(t, { fastify: tls ? { https: HTTPS } as object : {} })
  await app.register(websock, { maxBufferedBytes: MAX_BYTES, slowPeer, compress })
  const server = addPacingRoute(app, cell)
  await app.listen({ path })

  const socket = new WebSocket('ws://localhost/', {
    createConnection: () =>
      tls ? connectTls({ path, rejectUnauthorized: false }) : connectPlain(path)
  })
  t.teardown(() => socket.terminate())
  const received: Array<{ from: string, index: number }> = []
  socket.on('message', (data) => {
    const message = JSON.parse(String(data))
    const { from, index } = message.result ?? message
    received.push({ from, index })
  })
  if (cell.client !== 'fast') socket.on('open', () => socket.pause())
  await once(socket, 'open')

  const send = (message: object): void => socket.send(JSON.stringify(message))
  if (place === 'procedure') send({ $call: 'download', ref: 1 })
  else if (!place.endsWith('init')) send({ event: 'start' })
  for (let index = 0; index < cell.replies; index++) send({ event: 'request', index })
  await until(() => server.hasBroadcast)
  await turns()
  return { server, socket, received }
}
