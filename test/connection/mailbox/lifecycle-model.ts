/**
 * The behaviour of a callback. An async one finishes at `release`. `infos` is how many infos it
 * posts to its own connection as it finishes. For `outcome`, see `resultOf` in lifecycle.ts.
 */
export interface Script { async: boolean, infos: number, outcome: string }

/** An operation on a connection. The frames of one packet are read together. */
export interface Op {
  type: string
  letters?: ReadonlyArray<Script & { kind: string }>
  close?: boolean
  script?: Script
  code?: number | undefined
}

/** `frame` is the number of a data frame of the client. */
interface MailboxItem { kind: string, id: string, script: Script, frame?: number }

/** `receipts` is `shutdownMessages: 'finish'` with a client whose receipts have `TOKEN`. */
export type Shutdown = 'drop' | 'finish' | 'receipts'
export const TOKEN = 'websock-handover=1r'

export const INFO: Script = { async: false, infos: 0, outcome: 'push' }

/** The suffixes that each outcome's messages add to the id of the mailbox item. */
const MESSAGES: Readonly<Record<string, string>> = { push: 'a', list: 'ab', stop: 'z', error: 'z' }
const FAILURES = ['throw', 'no result', 'bad code']

/**
 * A model of one connection's documented behaviour. It predicts the callback calls with their
 * states, and the frames on the wire. Of the receipts, it predicts only the final one.
 */
export class LifeModel {
  readonly shutdown: Shutdown
  readonly log: string[] = []
  readonly wire: string[] = []
  running: MailboxItem | undefined
  ended = false
  /** True once a shutdown has sent its close frame, and goes on handling messages. */
  halfClosed = false
  /** The close code of a rejected frame that waits for its turn. */
  rejection: number | undefined
  /** The items that are handled before that frame: those up to the client's last one. */
  #beforeRejection: MailboxItem[] = []
  /** True during a shutdown with `finish`. */
  #finishes = false
  /** The number of the client's latest data frame, and the last one that may reach a callback. */
  #read = 0
  #lastAdmitted = Infinity
  readonly #receipt: { done: number, begun: number, failed?: number[] } = { done: 0, begun: 0 }
  /** The frames that a shutdown has set aside for the client's next connection. */
  readonly #setAside: MailboxItem[] = []
  #hasPeerEnded = false
  /** True if the server closes the connection once the running callback has finished. */
  #drains = false
  #waiting: MailboxItem[] = []
  #staged: MailboxItem[] = []
  #state = ''
  #reason = ''
  #initReturned = false
  /** True while frames can be sent: the peer has not closed, but it may have sent FIN. */
  #open = true

  constructor (shutdown: Shutdown) {
    this.shutdown = shutdown
  }

  get hasBacklog (): boolean { return this.#waiting.length > 0 }

  post (letter: MailboxItem): void {
    if (this.ended || this.#drains || (this.halfClosed && letter.kind === 'ping')) return
    this.#waiting.push(letter.kind === 'frame' ? { ...letter, frame: ++this.#read } : letter)
    if (this.running === undefined) this.release()
  }

  offer (letter: MailboxItem): boolean {
    if (this.ended || this.#drains) return false
    this.#staged.push(letter)
    return true
  }

  turn (): void {
    while (this.#staged.length > 0) {
      this.#waiting.push(...this.#staged.splice(0))
      if (this.running === undefined) this.release()
    }
  }

  /**
   * The server closes the connection. The first reason wins, queued items are dropped, and a
   * running callback may finish before `terminate`.
   */
  end (reason: string, frame: string): void {
    const first = !this.ended
    this.#begin(reason, () => false)
    if (this.#open && this.shutdown === 'receipts') {
      const { done, begun, failed } = this.#receipt
      const inInit = this.#initReturned ? undefined : true
      this.wire.push(`text ${TOKEN}${JSON.stringify({ done, begun, inInit, failed })}`)
    }
    if (this.#open) this.wire.push(frame)
    this.#open = false
    if (first && this.running === undefined) this.#terminate()
  }

  /**
   * A graceful shutdown: like `end`, but after the running callback, unless the peer has closed.
   * With `finish`, the mailbox stays open.
   */
  drain (): void {
    if (this.ended || this.#finishes) return
    if (this.shutdown !== 'drop') {
      this.#finishes = true
      if (this.shutdown === 'receipts') {
        this.#lastAdmitted = Math.min(this.#lastAdmitted, this.#read)
      }
      return this.#finishIfIdle()
    }
    this.#drains = this.running !== undefined
    if (!this.#drains) return this.end('shutdown', 'close 1012')
    this.#waiting = []
    this.#staged = []
  }

  /** The client asks for a receipt, in a frame that has a number too. */
  requestReceipt (): void { this.#read++ }

  /** The parser rejects the next frame, which closes after the earlier ones. */
  rejectFrame (code: number): void {
    if (this.ended) return
    this.rejection = code
    // With receipts, the queued frames go back to the client instead.
    if (this.shutdown === 'receipts') this.#lastAdmitted = this.#receipt.begun
    // The test's own ping follows all items, except after the close frame of a shutdown.
    const last = this.halfClosed
      ? this.#waiting.findLastIndex(({ kind }) => kind === 'frame')
      : this.#waiting.length - 1
    this.#beforeRejection = this.#waiting.slice(0, last + 1)
    if (this.running === undefined) this.#rejectIfDue()
  }

  #rejectIfDue (): void {
    const code = this.rejection
    // A shutdown that has dropped a frame, if only that ping, keeps its own close code.
    const isOverruled = this.ended ? !this.#hasPeerEnded : this.#drains
    const hasEarlier = this.#waiting.some((item) =>
      this.#beforeRejection.includes(item) && (item.frame ?? Infinity) <= this.#lastAdmitted)
    if (code === undefined || isOverruled || hasEarlier) return
    this.rejection = undefined
    this.#noteFailure(this.#read + 1)
    const wasEnded = this.ended
    this.end(`error ${code}`, `close ${code}`)
    if (wasEnded) this.#terminate()
  }

  #noteFailure (frame: number): void { (this.#receipt.failed ??= []).push(frame) }

  /** An idle connection sends its close frame. Without receipts, it then awaits the peer's. */
  #finishIfIdle (): void {
    const isIdle = this.running === undefined && this.#waiting.length + this.#staged.length === 0
    if (!this.#finishes || this.ended || !isIdle) return
    if (this.shutdown === 'receipts') return this.end('shutdown', 'close 1012')
    if (this.#open) this.wire.push('close 1012')
    this.#open = false
    this.halfClosed = true
    if (this.#hasPeerEnded) this.end('shutdown', 'close 1012')
  }

  /** The peer closes. Frames and infos ahead of a message still run, and after a FIN can send. */
  peerEnd (reason: string, { frame, open = false }: { frame?: string, open?: boolean } = {}): void {
    if (this.ended) return
    this.#hasPeerEnded = true
    if (this.halfClosed) return this.#finishIfIdle()
    this.#lastAdmitted = Infinity
    this.#waiting.unshift(...this.#setAside.splice(0))
    const lastFrame = this.#waiting.map(({ kind }) => kind).lastIndexOf('frame')
    this.#begin(reason, ({ kind }, index) => kind !== 'info' || index < lastFrame)
    if (frame !== undefined) this.wire.push(frame)
    this.#open = open
    if (this.running === undefined) this.#terminate()
  }

  #begin (reason: string, isKept: (letter: MailboxItem, index: number) => boolean): void {
    if (!this.ended) this.#reason = reason
    this.ended = true
    this.#waiting = this.#waiting.filter(isKept)
    this.#staged = []
  }

  /** Finishes the running callback, and runs the following ones up to the next async one. */
  release (): void {
    for (let letter = this.running; ; letter = undefined) {
      if (letter === undefined) {
        letter = this.running = this.#waiting.shift()
        if (letter === undefined) return this.#finishIfIdle()
        if ((letter.frame ?? 0) > this.#lastAdmitted) {
          this.#setAside.push(letter)
          continue
        }
        this.#receipt.begun = letter.frame ?? this.#receipt.begun
        this.log.push(`${letter.kind} ${letter.id}, state ${this.#state}`)
        if (letter.script.async) return
      }
      this.#finish(letter)
      this.running = undefined
      const isRejecting = this.rejection !== undefined
      this.#rejectIfDue()
      if (isRejecting && this.rejection === undefined) return
      if (this.#drains && !this.ended) return this.end('shutdown', 'close 1012')
      if (this.ended && this.#waiting.length === 0) return this.#terminate()
    }
  }

  #finish ({ kind, id, frame, script: { infos, outcome } }: MailboxItem): void {
    this.log.push(`ends ${id}`)
    for (let i = 0; i < infos; i++) {
      const taken = this.offer({ kind: 'info', id: `${id}.${i}`, script: INFO })
      this.log.push(`posted ${id}.${i} ${taken}`)
    }
    if (kind === 'init' && !['throw', 'no result'].includes(outcome)) {
      this.#initReturned = true
      if (['unsendable', 'bad code'].includes(outcome)) this.#state = id
    }
    // After the close nothing is sent, so no message is unsendable.
    const hasFailed = FAILURES.includes(outcome) || (outcome === 'unsendable' && this.#open)
    if (frame !== undefined) {
      this.#receipt.done = frame
      if (hasFailed || outcome === 'error') this.#noteFailure(frame)
    }
    if (hasFailed) return this.end('error 1011', 'close 1011')
    if (!['nothing', 'push', 'detail'].includes(outcome)) this.#state = id
    const messages = [...MESSAGES[outcome] ?? ''].map((end) => `text ${id}${end}`)
    if (this.#open) this.wire.push(...messages)
    if (outcome === 'stop') this.end('normal', 'close 1000')
    if (outcome === 'detail') this.end('normal', 'close 4000 detail')
    if (outcome === 'error') this.end('error 1011', 'close 1011')
  }

  #terminate (): void {
    this.#open = false
    if (this.#initReturned) this.log.push(`terminate ${this.#reason}, state ${this.#state}`)
  }
}
