import { WebSocket } from 'ws'
import {
  ClientError, connect, createApi, ReplyError, type Client, type ClientOptions, type LostReason
} from '../../src/client/index.ts'
import { INVALID } from '../helpers/client/site.ts'
import { pick, type Random } from '../helpers/random.ts'

export const MAX_MESSAGE_BYTES = 1000

/** What a device sends, as a message or as the input of a call. */
export interface Task {
  readonly n: number
  /** The document to select. Such a message is no task of the device. */
  readonly open?: number
  readonly token?: number
  readonly fault?: Fault | undefined
  /** How long its handler takes. 0: it is synchronous. */
  readonly ms?: number
  readonly guardMs?: number
  /** Whether its handler asks the device a question. */
  readonly asks?: boolean
  readonly text?: unknown
}

interface Contract { send: any, receive: any, Procedures: any }
type Fault = 'throws' | 'stops' | 'guard' | 'invalid' | 'too big'
/** What the device was told. A call is `answered` with its result, or `rejected` with an error. */
type Report = LostReason | 'dropped' | 'answered' | 'rejected'

/** What has become of a task that the client has accepted. */
export interface Fate {
  readonly task: Task
  readonly isCall: boolean
  /** The document that was open when it was made. */
  readonly document: number
  readonly reports: Report[]
  /** The document of each connection on which it has begun. */
  readonly begunIn: number[]
  isHandled: boolean
}

/** A connection that has ended. */
export interface Disconnect {
  /** What `giveUp` was told. */
  readonly attempts: number
  readonly lastedMs: number
  /** How many messages were handled, answered or invalid since the previous disconnect. */
  readonly gone: number
}

/**
 * How the document is selected. With `changing`, `onOpen` picks another without a message. With
 * `switching` and `renewing`, messages do, and `renewing` also sends a new token each time.
 */
const OPENINGS = ['none', 'none', 'silent', 'same', 'changing', 'switching', 'renewing'] as const

/** A client with random habits, and the record of its tasks. */
export class Device {
  readonly id: number
  readonly onOpen: typeof OPENINGS[number]
  /** Whether `init` asks it for a token. */
  readonly isAsked: boolean
  readonly hasBadLink: boolean
  /** Whether it closes, or is kicked for good, in the middle of a round. */
  readonly leaves: boolean
  /** Like a rate limit, that closes the connection out of turn, and may interrupt a slow guard. */
  readonly sendsOversized: boolean
  /** By the number of the task. */
  readonly fates: Fate[] = []
  /** The numbers of the tasks, in the order in which they have begun. */
  readonly begun: number[] = []
  readonly disconnects: Disconnect[] = []
  /** How many changes of the document the nodes have handled. */
  switches = 0
  /** How often `init` got no answer, although only a backlog was ahead of it. */
  lockouts = 0
  /** Whether it has made a task since its latest connection opened. */
  hasSentSinceOpen = false
  readonly #random: Random
  readonly #isLimited: boolean
  readonly #client: Client<Contract>
  readonly #sockets: WebSocket[] = []
  #document = 0
  #tokens = 0
  #attempts = 0
  #openedAt: number | undefined
  #goneBefore = 0

  constructor (id: number, random: Random, isLimited: boolean, findUrl: () => string) {
    const sockets = this.#sockets
    this.id = id
    this.onOpen = pick(random, OPENINGS)
    this.isAsked = random(3) === 0
    this.hasBadLink = random(3) === 0
    this.leaves = random(3) === 0
    this.sendsOversized = random(2) === 0
    this.#random = random
    this.#isLimited = isLimited
    const options: ClientOptions<Contract, 'event', 'ref'> = {
      WebSocket: class extends WebSocket {
        constructor (url: string | URL) {
          super(url)
          sockets.push(this)
        }
      },
      maxWaitMs: 200,
      giveUp: ({ attempts }) => {
        this.#attempts = attempts
        return false
      },
      // The clock runs ahead of a slow machine's sockets.
      ping: false,
      connectTimeoutMs: Infinity,
      onDrop: (task) => this.#report(task, 'dropped'),
      onLost: (task, reason) => this.#report(task, reason)
    }
    const opening = { onOpen: () => this.#openDocument(), scope: () => this.#document }
    this.#client = connect(findUrl, this.onOpen === 'none' ? options : { ...options, ...opening })
    this.#client.subscribe(({ status }) => this.#recordStatus(status))
    this.#client.answer('confirm', () => ({ n: 0 }))
  }

  get hasSocket (): boolean { return this.#sockets.some((one) => one.readyState !== one.CLOSED) }
  get isOffline (): boolean { return this.#client.getSnapshot().status !== 'open' }
  get isSettled (): boolean {
    return this.fates.every(({ isCall, isHandled, reports }) =>
      reports.length > 0 || (isHandled && !isCall))
  }

  send (): void {
    const { fate, task } = this.#createTask(false)
    if (this.#client.send(task) !== 'refused') this.fates.push(fate)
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

  switchDocument (): void {
    if (this.onOpen !== 'switching' && this.onOpen !== 'renewing') return
    this.hasSentSinceOpen = true
    this.#document = this.#random(3)
    this.#client.send({ n: 0, open: this.#document })
  }

  /** Delays what the server sends, so that the next tasks may cross its close frame. */
  pause (): void { this.#sockets.at(-1)?.pause() }
  resume (): void { for (const socket of this.#sockets) socket.resume() }
  reset (): void { this.#sockets.at(-1)?.terminate() }
  close (): void { this.#client.close() }

  #createTask (isCall: boolean): { task: Task, fate: Fate } {
    const random = this.#random
    this.hasSentSinceOpen = true
    const faults: Fault[] = ['throws', 'stops', 'guard', 'invalid']
    if (this.sendsOversized) faults.push('too big')
    const fault = random(12) === 0 ? pick(random, faults) : undefined
    const task: Task = {
      n: this.fates.length,
      fault,
      ms: pick(random, [0, 0, 0, 10, 50, 400]),
      guardMs: !this.sendsOversized && !this.#isLimited && random(5) === 0 ? 20 : 0,
      asks: !isCall && random(15) === 0,
      text: fault === 'invalid' ? INVALID : 'x'.repeat(fault === 'too big' ? MAX_MESSAGE_BYTES : 0)
    }
    const document = this.#document
    return { task, fate: { task, isCall, document, reports: [], begunIn: [], isHandled: false } }
  }

  #openDocument (): void {
    if (this.onOpen === 'silent') return
    if (this.onOpen === 'changing') this.#document = this.#random(2)
    this.#tokens++
    const login = this.onOpen === 'renewing' && { token: this.#tokens }
    this.#client.send({ n: 0, open: this.#document, ...login })
  }

  #recordStatus (status: string): void {
    if (status === 'open') {
      this.#openedAt = Date.now()
      this.hasSentSinceOpen = false
    }
    if (status !== 'waiting' || this.#openedAt === undefined) return
    const end = { attempts: this.#attempts, lastedMs: Date.now() - this.#openedAt }
    this.#openedAt = undefined
    // After the promises of the calls have settled.
    setImmediate(() => {
      const gone = this.switches + this.fates.filter(isGone).length
      this.disconnects.push({ ...end, gone: gone - this.#goneBefore })
      this.#goneBefore = gone
    })
  }

  #report ({ n, open }: Task, report: Report): void {
    if (open === undefined) this.fates[n]!.reports.push(report)
  }
}

function isGone ({ begunIn, reports, task }: Fate): boolean {
  if (task.fault === undefined) return begunIn.length > 0
  const isInvalid = task.fault === 'invalid' || task.fault === 'too big'
  return isInvalid ? reports.length > 0 : reports.includes('rejected')
}

function classify (error: unknown): Report {
  if (error instanceof ReplyError) return 'rejected'
  if (error instanceof ClientError) return error.sent ? 'unconfirmed' : 'dropped'
  throw error
}
