import { setImmediate as turn, setTimeout as later } from 'node:timers/promises'
import type { RouteStats } from '../../../src/index.ts'
import {
  closeFrame, connectRaw, frame, handshake, text, wire, type RawClient
} from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startServer, type Handler, type Teardown, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { INFO, LifeModel, TOKEN, type Op, type Script, type Shutdown } from './lifecycle-model.ts'

/** With `eager`, the first packet is sent together with the handshake. */
interface Plan {
  init: Script
  terminate: string
  ops: readonly Op[]
  eager: boolean
  shutdown: Shutdown
}

/** The scripts of one connection's handler, and a record of its calls. */
class Trace {
  readonly plan: Plan
  readonly scripts = new Map<string, Script>()
  readonly log: string[] = []
  ws: any
  release = (): void => {}

  constructor (plan: Plan) {
    this.plan = plan
  }

  /** The body of each callback. */
  call (kind: string, id: string, state: unknown, ws: any): any {
    if (kind === 'info' && ws.signal.aborted) this.log.push('called after the abort')
    if (id === 'tick' || id.startsWith('barrier')) return
    this.log.push(`${kind} ${id}, state ${state ?? ''}`)
    const { async, infos, outcome } = this.scripts.get(id) ?? INFO
    const finish = (): unknown => {
      this.log.push(`ends ${id}`)
      for (let i = 0; i < infos; i++) this.log.push(`posted ${id}.${i} ${ws.post(`${id}.${i}`)}`)
      return resultOf(outcome, id, ws)
    }
    if (!async) return finish()
    return new Promise<void>((resolve) => { this.release = resolve }).then(finish)
  }
}

/** Owns the server under test, and starts a new one after a drain. */
export class World {
  readonly t: Teardown
  readonly traces: Trace[] = []
  readonly receiptsParameter: string
  server: Promise<TestServer> | undefined

  constructor (t: Teardown) {
    this.t = t
    this.receiptsParameter = askForReceipts(t, TOKEN)
  }

  open (): Promise<TestServer> {
    // The model has no time, so no limit may expire.
    const hourMs = 3_600_000
    const websock = {
      maxMailboxLength: 1_048_576,
      terminateTimeoutMs: hourMs,
      closeTimeoutMs: hourMs,
      drain: { timeoutMs: hourMs }
    }
    this.server ??= startServer(this.t, (app) => {
      for (const shutdownMessages of ['drop', 'finish'] as const) {
        app.get(`/${shutdownMessages}`, {
          websocketOptions: { shutdownMessages }, websocketHandler: this.#declare()
        })
      }
    }, { websock, level: 'silent' })
    return this.server
  }

  #declare (): Handler {
    const byId = new Map<string, Trace>()
    const of = ({ id }: { id: string }): Trace => byId.get(id) as Trace
    return {
      init: ({ query }, ws) => {
        const trace = this.traces[Number((query as { n: string }).n)] as Trace
        byId.set(ws.id, trace)
        trace.ws = ws
        return trace.call('init', '0', undefined, ws)
      },
      handleIn: ({ data }, state, ws) => of(ws).call('frame', String(data), state, ws),
      handleControl: ({ data }, state, ws) => of(ws).call('ping', String(data), state, ws),
      handleInfo: (info, state, ws) => of(ws).call('info', String(info), state, ws),
      terminate: (reason, state, ws) => {
        const { log, plan } = of(ws)
        const code = 'code' in reason ? ` ${reason.code}` : ''
        log.push(`terminate ${reason.type}${code}, state ${state ?? ''}`)
        if (plan.terminate === 'throw') throw new Error('as planned')
        if (plan.terminate === 'async') return turn()
        if (plan.terminate === 'reject') return turn().then(() => { throw new Error('as planned') })
      }
    }
  }
}

/** A world has one connection at a time that is not closing. */
function isClosing (ws: any): boolean {
  const routes: RouteStats[] = Object.values(ws.server.websock.stats().routes)
  return routes.every(({ connections: { opening, open } }) => opening + open === 0)
}

function resultOf (outcome: string, id: string, ws: any): unknown {
  switch (outcome) {
    case 'nothing': return
    case 'ok': return ws.ok(id)
    case 'push': return ws.push(`${id}a`)
    case 'list': return ws.push([`${id}a`, `${id}b`], id)
    case 'stop': return ws.stop('normal', undefined, `${id}z`, id)
    case 'detail': return ws.stop('restart', [4000, 'detail'])
    case 'error': return ws.stop(new Error('as planned'), undefined, [`${id}z`], id)
    case 'throw': throw new Error('as planned')
    case 'unsendable': return ws.push([`${id}a`, 5], id)
    case 'no result': return 'nonsense'
    case 'bad code': return ws.stop('normal', 1005, `${id}a`, id)
  }
}

/** Runs a plan on a real connection and in the model. Returns both records. */
export async function runPlan (world: World, plan: Plan) {
  const trace = new Trace(plan)
  const server = await world.open()
  const life = new Life(server, trace, await connectRaw(world.t, server.port))
  const done = await life.begin(world.traces.push(trace) - 1, world.receiptsParameter)
  for (const op of plan.ops.slice(done)) {
    await life.act(op)
    await life.settle()
  }
  await life.finish()
  if (life.drained !== undefined) world.server = undefined
  // Pongs are only the responses to the test's synchronization pings.
  const frames = wire(life.client)
    .filter((frame) => !frame.startsWith('pong'))
    .filter((frame) => !frame.includes(TOKEN) || frame.includes('"begun"'))
  const { log, wire: expected } = life.model
  const real = { log: trace.log, wire: frames }
  return { real, model: { log, wire: expected }, wasHalfClosed: life.model.halfClosed }
}

const FRAMES = ['packet', 'unmasked', 'bad text', 'request', 'close']
const BY_THE_CLIENT = [...FRAMES, 'fin', 'reset']

class Life {
  readonly server: TestServer
  readonly trace: Trace
  readonly client: RawClient
  readonly model: LifeModel
  drained: Promise<unknown> | undefined
  #ids = 0
  #open = true
  /** What `#unreadBytes` must not count: the handshake, and the bytes of earlier connections. */
  #offset = 0

  constructor (server: TestServer, trace: Trace, client: RawClient) {
    this.server = server
    this.trace = trace
    this.client = client
    this.model = new LifeModel(trace.plan.shutdown)
    client.socket.on('data', this.#confirmPause)
  }

  /** Like the library's client, so that the close frame follows without a wait. */
  readonly #confirmPause = (): void => {
    const { socket, text: received } = this.client
    if (!received.includes('"pause":true')) return
    socket.off('data', this.#confirmPause)
    if (this.#open && socket.writable) socket.write(text(`${TOKEN}.`))
  }

  get #route (): string { return this.trace.plan.shutdown === 'drop' ? '/drop' : '/finish' }

  /** The bytes that the client has written, and that its route has not read. */
  get #unreadBytes (): number {
    const read = this.server.app.websock.stats().routes[this.#route]?.bytesReceived ?? 0
    return this.client.socket.bytesWritten - read - this.#offset
  }

  /** Returns how many operations have been done. */
  async begin (n: number, receiptsParameter: string): Promise<number> {
    const { init, ops: [first], eager, shutdown } = this.trace.plan
    const receipts = shutdown === 'receipts' ? `&${receiptsParameter}` : ''
    const head = handshake(`${this.#route}?n=${n}${receipts}`)
    this.#offset = this.#unreadBytes + head.length
    this.trace.scripts.set('0', init)
    this.model.post({ kind: 'init', id: '0', script: init })
    const packet = eager && first?.type === 'packet' ? first : undefined
    const frames = packet === undefined ? [] : [this.#packet(packet)]
    this.client.write(Buffer.concat([Buffer.from(head), ...frames]))
    await this.client.until(({ status, text }) => status === 101 && text.includes('\r\n\r\n'))
    if (packet?.close === true) await this.#leave()
    await this.settle()
    return frames.length
  }

  /**
   * Waits until the last operation has taken effect. A pong proves that the server has read
   * everything before it, and the stats show whether the connection is closing.
   */
  async settle (): Promise<void> {
    this.model.turn()
    const has = (code: number, text = ''): Promise<unknown> => this.client.until((client) =>
      client.frames().some(({ opcode, payload }) => opcode === code && payload.includes(text)))
    if (this.model.ended) {
      const { trace, model: { hasBacklog, running } } = this
      await until(() => trace.ws !== undefined && isClosing(trace.ws), 'the connection closes')
      // Behind a running callback, the pings of this method may be a backlog too.
      if (running === undefined) await until(() => trace.ws.signal.aborted, 'the signal is aborted')
      if (hasBacklog && trace.ws.signal.aborted) trace.log.push('aborted before the backlog')
      if (this.#open) await has(8)
    } else if (this.model.halfClosed) {
      // No pong can follow a close frame.
      await until(() => wire(this.client).includes('close 1012'), 'the close frame arrives')
      await until(() => this.client.socket.destroyed || this.#unreadBytes === 0, 'all is read')
    } else if (this.model.rejection !== undefined) {
      // No ping behind a rejected frame is read.
      await until(() => this.#unreadBytes === 0, 'the frame is rejected')
    } else {
      const barrier = `barrier ${this.#ids++}.`
      this.client.write(frame(9, barrier))
      await has(10, barrier)
    }
    // Infos of a callback arrive at the end of a turn, and the infos of their callbacks at the end
    // of the next turn.
    for (let i = 0; i < 3; i++) await turn()
  }

  async act (op: Op): Promise<void> {
    const { model, trace, client } = this
    if (!this.#open && BY_THE_CLIENT.includes(op.type)) return
    if (model.rejection !== undefined && FRAMES.includes(op.type)) return
    // Their outcome depends on what is queued, so a ping must be the last item for certain.
    if (['unmasked', 'bad text', 'drain'].includes(op.type)) await this.settle()
    // A client that receives a close frame responds and ends its socket. After a protocol error the
    // server reads no close frame.
    const hangUp = model.ended ? () => { client.socket.end() } : () => {}
    switch (op.type) {
      case 'packet':
        client.write(this.#packet(op))
        return op.close === true ? this.#leave(hangUp) : undefined
      case 'info': case 'timer': return this.#post(op)
      case 'release':
        if (model.running === undefined) return
        trace.release()
        return model.release()
      case 'ticks': return trace.ws?.postInterval('tick', 1)
      case 'drain':
        this.drained ??= this.server.app.websock.drain()
        return model.drain()
      case 'request':
        if (model.shutdown !== 'receipts') return
        client.write(text(TOKEN))
        return model.requestReceipt()
      case 'unmasked':
        client.write(frame(1, 'a', { masked: false }))
        return model.rejectFrame(1002)
      case 'bad text':
        client.write(frame(1, Buffer.from([0xff])))
        return model.rejectFrame(1007)
      case 'close':
        client.write(closeFrame(op.code))
        model.peerEnd(`remote ${op.code ?? 1005}`, { frame: `close ${op.code ?? ''}`.trimEnd() })
        return this.#leave(hangUp)
      case 'fin':
        model.peerEnd('remote 1006', { open: true })
        this.#open = false
        client.socket.end()
        return
      case 'reset':
        model.peerEnd('remote 1006')
        return this.#leave(() => client.socket.resetAndDestroy())
    }
  }

  async finish (): Promise<void> {
    while (this.model.running !== undefined) {
      await this.act({ type: 'release' })
      await this.settle()
    }
    if (this.#open) await this.act({ type: 'close', code: 3001 })
    await this.#leave()
    await this.settle()
    if (this.drained === undefined) return
    await this.drained
    await this.server.app.close()
  }

  #packet ({ letters = [], close }: Op): Buffer {
    const frames = letters.map(({ kind, ...script }) => {
      const id = String(++this.#ids)
      this.trace.scripts.set(id, script)
      this.model.post({ kind: kind === 'ping' ? 'ping' : 'frame', id, script })
      if (kind !== 'fragments') return kind === 'ping' ? frame(9, id) : text(id)
      const begun = frame(1, id.slice(0, 1), { fin: false })
      return Buffer.concat([begun, frame(0, '', { fin: false }), frame(0, id.slice(1))])
    })
    if (close === true) this.model.peerEnd('remote 3002', { frame: 'close 3002' })
    return Buffer.concat(close === true ? [...frames, closeFrame(3002)] : frames)
  }

  async #post ({ type, script = INFO }: Op): Promise<void> {
    const id = String(++this.#ids)
    this.trace.scripts.set(id, script)
    const taken = this.model.offer({ kind: 'info', id, script })
    if (type === 'timer') {
      this.trace.ws?.postAfter(id, 1)
      // Timers with the same delay fire in the order in which they were set.
      return later(1)
    }
    const posted = this.server.app.websock.ref(this.trace.ws?.ref.address ?? '').post(id)
    if (posted !== taken) throw new Error(`info ${id}: ${posted}, and in the model ${taken}`)
  }

  async #leave (go = (): void => {}): Promise<void> {
    this.#open = false
    go()
    // After the close frame of a shutdown, the server's FIN waits for the mailbox.
    if (this.model.halfClosed && this.model.running !== undefined) return
    await until(() => this.client.socket.closed, 'TCP ends')
  }
}
