import { WebSocket } from 'ws'
import {
  ClientError, connect, createApi, ReplyError, type Client, type LostReason
} from '../../src/client/index.ts'
import { pick, type Random } from '../helpers/random.ts'
import { INVALID } from './site.ts'

export const MAX_MESSAGE_BYTES = 1000

/** What a device sends, as a message or as the input of a call. */
export interface Task {
  readonly n: number
  /** The document that `onOpen` selects. Such a message is no task of the device. */
  readonly open?: number
  readonly fault?: Fault | undefined
  /** How long its handler takes. 0: it is synchronous. */
  readonly ms?: number
  readonly guardMs?: number
  /** Whether its handler asks the device a question. */
  readonly asks?: boolean
  readonly text?: unknown
}

type Fault = 'throws' | 'stops' | 'guard' | 'invalid' | 'too big'
/** What the device was told. A call is `answered` with its result, or `rejected` with an error. */
type Report = LostReason | 'dropped' | 'answered' | 'rejected'

/** What has become of a task that the client has accepted. */
export interface Fate {
  readonly task: Task
  readonly isCall: boolean
  /** The document that was open when it was written. Undefined if it was queued. */
  readonly document: number | undefined
  readonly reports: Report[]
  /** The document of each connection on which it has begun. */
  readonly begunIn: number[]
  isHandled: boolean
}

/** A client with random habits, and the record of its tasks. */
export class Device {
  readonly id: number
  readonly onOpen: 'none' | 'same' | 'changing'
  readonly hasBadLink: boolean
  /** Whether it closes, or is kicked for good, in the middle of a round. */
  readonly leaves: boolean
  /** An oversized message closes the connection out of turn, which may interrupt a slow guard. */
  readonly sendsOversized: boolean
  /** By the number of the task. */
  readonly fates: Fate[] = []
  /** The numbers of the tasks, in the order in which they have begun. */
  readonly begun: number[] = []
  readonly #random: Random
  readonly #client: Client<{ send: any, receive: any, Procedures: any }>
  readonly #sockets: WebSocket[] = []
  #document = 0

  constructor (id: number, random: Random, findUrl: () => string) {
    const sockets = this.#sockets
    this.id = id
    this.onOpen = pick(random, ['none', 'none', 'same', 'changing'] as const)
    this.hasBadLink = random(3) === 0
    this.leaves = random(3) === 0
    this.sendsOversized = random(2) === 0
    this.#random = random
    this.#client = connect(findUrl, {
      WebSocket: class extends WebSocket {
        constructor (url: string | URL) {
          super(url)
          sockets.push(this)
        }
      },
      maxWaitMs: 200,
      giveUp: {},
      // The clock runs ahead of a slow machine's sockets.
      ping: false,
      connectTimeoutMs: Infinity,
      onDrop: (task) => this.#report(task, 'dropped'),
      onLost: (task, reason) => this.#report(task, reason),
      ...this.onOpen !== 'none' && { onOpen: () => this.#openDocument() }
    })
    this.#client.answer('confirm', () => ({ n: 0 }))
  }

  get hasSocket (): boolean { return this.#sockets.some((one) => one.readyState !== one.CLOSED) }
  get isSettled (): boolean {
    return this.fates.every(({ isCall, isHandled, reports }) =>
      reports.length > 0 || (isHandled && !isCall))
  }

  send (): void {
    const { fate, task } = this.#createTask(false)
    const result = this.#client.send(task)
    if (result === 'refused') return
    this.fates.push({ ...fate, document: result === 'sent' ? this.#document : undefined })
  }

  call (): void {
    const { fate, task } = this.#createTask(true)
    const api: any = createApi(this.#client)
    this.fates.push(fate)
    api.save(task, { timeoutMs: Infinity }).then(
      () => this.#report(task, 'answered'),
      (error: unknown) => this.#report(task, classify(error))
    )
  }

  /** Delays what the server sends, so that the next tasks may cross its close frame. */
  pause (): void { this.#sockets.at(-1)?.pause() }
  resume (): void { for (const socket of this.#sockets) socket.resume() }
  reset (): void { this.#sockets.at(-1)?.terminate() }
  close (): void { this.#client.close() }

  #createTask (isCall: boolean): { task: Task, fate: Fate } {
    const random = this.#random
    const faults: Fault[] = ['throws', 'stops', 'guard', 'invalid']
    if (this.sendsOversized) faults.push('too big')
    const fault = random(12) === 0 ? pick(random, faults) : undefined
    const task: Task = {
      n: this.fates.length,
      fault,
      ms: pick(random, [0, 0, 0, 10, 50, 400]),
      guardMs: !this.sendsOversized && random(5) === 0 ? 20 : 0,
      asks: !isCall && random(15) === 0,
      text: fault === 'invalid' ? INVALID : 'x'.repeat(fault === 'too big' ? MAX_MESSAGE_BYTES : 0)
    }
    const fate = { task, isCall, document: undefined, reports: [], begunIn: [], isHandled: false }
    return { task, fate }
  }

  #openDocument (): void {
    if (this.onOpen === 'changing') this.#document = this.#random(2)
    this.#client.send({ n: 0, open: this.#document })
  }

  #report ({ n, open }: Task, report: Report): void {
    if (open === undefined) this.fates[n]!.reports.push(report)
  }
}

function classify (error: unknown): Report {
  if (error instanceof ReplyError) return 'rejected'
  if (error instanceof ClientError) return error.sent ? 'unconfirmed' : 'dropped'
  throw error
}
