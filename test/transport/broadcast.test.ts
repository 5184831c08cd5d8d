import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import type { TerminateReason, WebsocketContext, WebsocketOptions } from '../../src/index.ts'
import { disableTurns } from '../helpers/one-turn.ts'
import { closeFrame, frame, openRaw, text, wire, type RawClient } from '../helpers/raw.ts'
import { startRoute, startServer, type Teardown } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

type Context = WebsocketContext<string, string, unknown>

/** A client that is subscribed to a topic, and the server's side of its connection. */
interface Member {
  readonly client: RawClient
  readonly ws: Context
  readonly socket: Socket
  readonly errors: unknown[]
  readonly reasons: TerminateReason[]
  readonly broadcast: (message: string) => void
}

async function join (
  t: Teardown,
  options: WebsocketOptions = {},
  handleIn: (message: string, ws: Context) => unknown = () => {}
): Promise<Member> {
  let ws!: Context
  let socket!: Socket
  const errors: unknown[] = []
  const reasons: TerminateReason[] = []
  const { app, port } = await startRoute(t, {
    init (args, context) {
      ws = context as never
      socket = args.request.raw.socket.on('error', (error) => errors.push(error))
      ws.subscribe('all')
      return context.push('ready')
    },
    handleIn: ({ data }, _state, ws) => handleIn(String(data), ws as never) as undefined,
    terminate: (reason) => { reasons.push(reason) }
  }, options)
  const client = await openRaw(t, port, { allowHalfOpen: true })
  await client.until(() => client.frames().length === 1)
  const broadcast = (message: string): void => app.websock.broadcast('all', message)
  return { client, ws, socket, errors, reasons, broadcast }
}

const LONG = 'x'.repeat(90_000)

/** Broadcasts until the kernel's buffers are full. Returns the number of messages. */
async function fillKernelBuffers (
  ws: Context, broadcast: (message: string) => void
): Promise<number> {
  let sent = 0
  for (; ws.bufferedBytes === 0; sent++) {
    broadcast(LONG)
    await turns()
  }
  return sent
}

/** With `maxBufferedBytes: 1024`, fills the backlog and the burst, and loses further messages. */
function overflow (broadcast: (message: string) => void): void {
  for (let count = 0; count < 5; count++) broadcast(LONG)
}

void t.test('bufferedBytes includes a broadcast immediately', async (t) => {
  const grown: number[] = []
  const { client, broadcast } = await join(t, {}, (_message, ws) => {
    const before = ws.bufferedBytes
    for (let n = 0; n < 2; n++) broadcast('x'.repeat(98))
    grown.push(ws.bufferedBytes - before)
  })
  client.write(text('go'))
  await client.until(() => client.frames().length === 3)
  t.strictSame(grown, [200])
})

void t.test('a broadcast does not overtake those queued for a slow peer', async (t) => {
  let release = (): void => {}
  const { client, ws, broadcast } = await join(
    t,
    { slowPeer: 'wait', maxBufferedBytes: 1024 },
    () => new Promise<void>((resolve) => { release = resolve })
  )
  client.write(text('be busy'))
  client.socket.pause()
  const sent = await fillKernelBuffers(ws, broadcast)
  broadcast('1')
  await nextTurn()
  client.socket.resume()
  while (ws.bufferedBytes > 0) await nextTurn()
  broadcast('2')
  await nextTurn()
  release()
  await client.until(() => client.frames().length === 1 + sent + 2)
  t.strictSame(wire(client).slice(1 + sent), ['text 1', 'text 2'])
})

void t.test('a broadcast from terminate follows the broadcasts of the same tick', async (t) => {
  const contexts = new Map<string, Context>()
  const { app: { websock }, port } = await startServer(t, (app) => app.get('/:topic', {
    schema: { params: Type.Object({ topic: Type.String() }) },
    websocketOptions: { maxBufferedBytes: 1024 },
    websocketHandler: {
      init: ({ params: { topic } }, ws) => {
        ws.subscribe(topic)
        contexts.set(topic, ws as never)
      },
      terminate: () => websock.broadcast('left', 'somebody has left')
    }
  }))
  const [slow, other, left] = [
    await openRaw(t, port, { path: '/slow' }),
    await openRaw(t, port, { path: '/other' }),
    await openRaw(t, port, { path: '/left' })
  ]
  slow.socket.pause()
  const slowContext = contexts.get('slow') as Context
  await fillKernelBuffers(slowContext, (message) => websock.broadcast('slow', message))
  overflow((message) => websock.broadcast('slow', message))
  websock.broadcast('other', '1')
  websock.broadcast('left', '2')
  await Promise.all([
    other.until(() => other.frames().length === 1),
    left.until(() => left.frames().length === 2)
  ])
  t.strictSame([wire(other), wire(left)], [['text 1'], ['text 2', 'text somebody has left']])
})

void t.test('a slow peer that closes after an overflow receives one close frame', async (t) => {
  const { client, ws, broadcast } =
    await join(t, { maxBufferedBytes: 1024 }, () => overflow(broadcast))
  client.socket.pause()
  await fillKernelBuffers(ws, broadcast)
  client.write(Buffer.concat([text('go'), closeFrame(1000)]))
  while (!ws.signal.aborted) await nextTurn()
  client.socket.resume().end()
  await client.ended
  t.strictSame(wire(client).filter((line) => line.startsWith('close')), ['close 1000'])
})

void t.test('terminate runs promptly when a broadcast overflows its own sender', async (t) => {
  const options = { slowPeer: 'wait', maxBufferedBytes: 1024, maxMailboxLength: 2 } as const
  const { client, ws, reasons, broadcast } = await join(t, options, async (_message, ws) => {
    await fillKernelBuffers(ws, broadcast)
    overflow(broadcast)
  })
  client.socket.pause()
  client.write(text('go'))
  while (!ws.signal.aborted) await nextTurn()
  await nextTurn()
  t.match(reasons, [{ type: 'error' }])
})

void t.test('nothing is broadcast to a peer after its close frame or FIN', async (t) => {
  disableTurns(t)
  const fragments = [frame(1, 'in ', { fin: false }), frame(0, 'pieces')]
  for (const [frames, event, close] of [
    [[closeFrame(1000)], 'data', ['close 1000']],
    [[...fragments, closeFrame(1000)], 'data', ['close 1000']],
    [[], 'end', []]
  ] as const) {
    const { client, socket, errors, reasons, broadcast } = await join(t)
    broadcast('in time')
    await client.until(() => client.frames().length === 2)
    socket.on(event, () => broadcast('too late'))
    client.write(Buffer.concat(frames))
    if (close.length > 0) await client.until(() => client.frames().length === 3)
    client.socket.end()
    await client.ended
    while (reasons.length === 0) await nextTurn()
    t.strictSame([wire(client), errors], [['text ready', 'text in time', ...close], []])
    t.match(reasons, [{ type: 'remote', code: close.length > 0 ? 1000 : 1006 }])
  }
})
