// The table of causes in src/server/connection/ending/README.md, and a connection to end with them.
import type { Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import type { FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually, type ManualClient } from '../../helpers/manual-link.ts'
import { closeFrame, frame, text } from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startRoute, type App } from '../../helpers/server.ts'
import { TOKEN } from '../../helpers/shutdown.ts'
import { gate, turns } from '../../helpers/until.ts'

export interface Cause {
  /** The type of the reason that `terminate` gets. */
  readonly reason: string
  /** The code of the close frame that the client receives, if there is one. */
  readonly code?: number | undefined
  readonly queue: 'handled' | 'dropped'
  /** Whether the client still receives the result of a running write. */
  readonly replies?: true | undefined
  /** A later cause replaces it. */
  readonly isPlan?: true
  /** It becomes a cause only after the queued messages, and the server reads nothing until then. */
  readonly waitsForTurn?: true
  /** It decides the ending inside the call that causes it. */
  readonly isImmediate?: true
  /** The socket carries nothing more from the client. */
  readonly endsInput?: true
  readonly needsInput?: true
  /** It cannot happen once another cause has occurred. */
  readonly needsOpen?: true
  /** It also drops the queue of a client that has left. */
  readonly dropsBacklog?: true
  /** It ends the output to a client that has left, but keeps its queue. */
  readonly isDeadline?: true
  /** It applies only to a client with receipts, or only to one without. */
  readonly hasReceipts?: boolean
  /** It happens only while a callback runs, or only while none does. */
  readonly only?: 'busy' | 'idle'
  /** `ms` is the time after which a cause that is a timeout must happen. */
  readonly options?: (ms: number) => WebsockOptions
  readonly fire: (scene: Scene) => unknown
}

const INVALID_CODE = 1005
const LEFT = { reason: 'remote', queue: 'handled', endsInput: true, needsInput: true } as const
const PLAN =
  { reason: 'shutdown', code: 1012, queue: 'handled', replies: true, isPlan: true } as const
const CLOSED = { reason: 'normal', queue: 'dropped', isImmediate: true } as const
const FAILED = { reason: 'error', queue: 'dropped' } as const
const DEADLINE = {
  reason: 'normal',
  code: 3000,
  isDeadline: true,
  async fire ({ clock, ws }: Scene) {
    ws.closeAt(Date.now() + 10, 3000)
    await clock.advance(10)
  }
} as const

/** Timeouts are checked by the heartbeat, so each can be late by one of its intervals. */
export const STEP_MS = 2000
const awaitTimeout = ({ clock }: Scene) => clock.advance(STEP_MS)

export const CAUSES: Readonly<Record<string, Cause>> = {
  'The client sends a close frame': {
    ...LEFT, code: 3001, fire: ({ client }) => client.write(closeFrame(3001))
  },
  'The client sends a FIN': { ...LEFT, replies: true, fire: ({ client }) => client.socket.end() },
  'The socket is reset': { ...LEFT, fire: ({ client }) => client.reset() },
  '`ref.replace`': {
    reason: 'remote',
    code: 1008,
    queue: 'handled',
    endsInput: true,
    fire: ({ ws }) => { void ws.ref.replace() }
  },
  'A drain': { ...PLAN, fire: ({ app }) => { void app.websock.drain() } },
  'A gap': {
    ...PLAN,
    async fire ({ clock, network }) {
      network.goDown()
      await clock.advance(10)
      network.goUp()
      await clock.advance(1000)
    }
  },
  '`ws.close`': { ...CLOSED, code: 4001, dropsBacklog: true, fire: ({ ws }) => ws.close(4001) },
  '`ws.stop`': {
    reason: 'normal',
    code: 4002,
    queue: 'dropped',
    dropsBacklog: true,
    fire: ({ ws }) => { ws.stop('normal', 4002) }
  },
  '`ref.close`': { ...CLOSED, code: 4003, fire: ({ ws }) => { ws.ref.close(4003) } },
  'A revocation': {
    ...CLOSED,
    code: 4403,
    dropsBacklog: true,
    fire: ({ app }) => { void app.websock.revoke('user') }
  },
  '`ws.closeAt` with a past time': {
    ...CLOSED, code: 4004, dropsBacklog: true, fire: ({ ws }) => ws.closeAt(Date.now(), 4004)
  },
  'The time of `ws.closeAt`, with receipts': {
    ...DEADLINE, hasReceipts: true, queue: 'dropped', replies: true
  },
  'The time of `ws.closeAt`, without receipts': {
    ...DEADLINE, hasReceipts: false, queue: 'handled'
  },
  'A failure': {
    ...FAILED,
    code: 1011,
    isImmediate: true,
    dropsBacklog: true,
    fire: ({ ws }) => ws.close(INVALID_CODE)
  },
  'A hung callback': {
    ...FAILED,
    code: 1011,
    only: 'busy',
    needsOpen: true,
    options: (ms) => ({ callbackTimeoutMs: ms - STEP_MS / 2 }),
    fire: awaitTimeout
  },
  'A rejected frame': {
    reason: 'error',
    code: 1002,
    queue: 'handled',
    replies: true,
    waitsForTurn: true,
    needsInput: true,
    fire: ({ client }) => client.write(frame(3))
  },
  'The rate limit': {
    ...FAILED,
    code: 1008,
    needsInput: true,
    options: () => ({ rateLimit: { messages: 10, intervalMs: 3_600_000 } }),
    fire: ({ client }) => client.write(Buffer.concat(Array(20).fill(frame(10))))
  },
  'A lost message': {
    ...FAILED,
    code: 1013,
    isImmediate: true,
    needsOpen: true,
    options: () => ({ maxMailboxInfos: 1 }),
    fire ({ ws }) { for (const info of ['kept', 'lost']) ws.post(info) }
  },
  'A dead client': {
    reason: 'timeout',
    queue: 'dropped',
    endsInput: true,
    options: (ms) => ({ heartbeatIntervalMs: ms - STEP_MS / 2, heartbeatTimeoutMs: 200 }),
    fire: awaitTimeout
  },
  'An idle client': {
    reason: 'timeout',
    code: 1000,
    queue: 'dropped',
    only: 'idle',
    options: (ms) => ({ idleTimeoutMs: ms - STEP_MS / 2 }),
    fire: awaitTimeout
  }
}

/** One connection with a subscription and `ws.revokeOn`. The message `write` awaits `finish`. */
export class Scene {
  readonly clock: FrozenClock
  readonly network = new MemoryNetwork()
  readonly handled: string[] = []
  readonly reasons: string[] = []
  app!: App
  client!: ManualClient
  ws: any
  readonly #written = gate()
  #logs: Array<Record<string, unknown>> = []

  constructor (clock: FrozenClock) {
    this.clock = clock
  }

  async start (t: Test, options: WebsockOptions, hasReceipts: boolean): Promise<this> {
    const { app, logs } = await startRoute(t, {
      init: (_args, ws) => {
        this.ws = ws
        ws.subscribe('room')
        ws.revokeOn('user')
      },
      handleIn: async ({ data }, _state, ws) => {
        if (data === 'write') await this.#written.opened
        this.handled.push(String(data))
        return ws.push(`got ${data}`)
      },
      handleInfo () {},
      terminate: ({ type }) => { this.reasons.push(type) }
    }, {}, { websock: { ...options, engine: this.network.createEngine() }, level: 'info' })
    t.teardown(this.#written.open)
    this.app = app
    this.#logs = logs
    await this.clock.runUntil(() => app.websock.ready())
    await this.clock.advance(10)
    const path = hasReceipts ? `/?${askForReceipts(t, TOKEN)}` : '/'
    this.client = await connectManually(t, app, {}, path)
    return this
  }

  /** Lets the write finish, answers like a client, and waits until the connection is gone. */
  async finish (isListening: boolean): Promise<{ unhandled: unknown }> {
    const { client } = this
    const findEntry = () => this.#logs.find(({ msg }) => msg === 'websocket closed')
    this.#written.open()
    await turns()
    if (isListening && this.texts.some((data) => data.includes('"pause"'))) {
      await client.send(text(`${TOKEN}.`))
    }
    if (isListening) await client.send(closeFrame(1000))
    client.socket.end()
    await this.clock.runUntil(() => findEntry() !== undefined)
    await this.clock.runUntilSettled(this.app.close())
    return { unhandled: findEntry()?.['messagesUnhandled'] ?? 0 }
  }

  get texts (): string[] {
    const frames = this.client.frames().filter(({ opcode }) => opcode === 1)
    return frames.map(({ payload }) => String(payload))
  }
}
