// Runs in Node and in a page, so it imports nothing of Node.

/** The `n`th message of a client. One-way messages and calls share one sequence. */
export interface Numbered {
  readonly client: number
  readonly n: number
}

/** A client that reconnects, and queues messages while it is offline. `Traffic` never resends. */
export interface Link {
  readonly isOpen: () => boolean
  readonly send: (message: Numbered) => 'sent' | 'queued' | 'refused'
  /** Rejects with an error whose `sent` is false if no server has received the call. */
  readonly call: (message: Numbered) => Promise<unknown>
  /** Resolves when a server has handled all that the client still had to send. */
  readonly sync: () => Promise<unknown>
  readonly close: () => void
}

/** A client sends `size` messages in one tick, every `intervalMs`. */
export interface Pattern {
  readonly intervalMs: number
  readonly size: number
}

/** What a client knows about its messages. */
export interface Report {
  readonly client: number
  /** The number of its last message. */
  count: number
  calls: number
  /** The messages of which the application was told that they were not sent. */
  readonly unsent: number[]
  /** The calls that rejected although they were sent. */
  readonly unanswered: number[]
}

const MESSAGES_PER_CALL = 5

/** Sends the numbered messages of one client. Every fifth one is a call. */
export class Traffic {
  readonly link: Link
  readonly report: Report
  readonly #calls: Array<Promise<unknown>> = []
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor (client: number, link: Link) {
    this.link = link
    this.report = { client, count: 0, calls: 0, unsent: [], unanswered: [] }
  }

  start (pattern: Pattern, delayMs: number): void {
    this.#timer = setTimeout(() => {
      this.start(pattern, pattern.intervalMs)
      for (let sent = 0; sent < pattern.size; sent++) {
        if ((this.report.count + 1) % MESSAGES_PER_CALL === 0) this.#call()
        else this.send()
      }
    }, delayMs)
  }

  stop (): void { clearTimeout(this.#timer) }

  /** Stops sending, and resolves when no message or call is pending. */
  async finish (): Promise<Report> {
    this.stop()
    await Promise.all([...this.#calls, this.link.sync()])
    return this.report
  }

  /** Sends the next message as a one-way message. */
  send (): ReturnType<Link['send']> {
    const message = this.#next()
    const result = this.link.send(message)
    if (result === 'refused') this.report.unsent.push(message.n)
    return result
  }

  #call (): void {
    const { unanswered, unsent } = this.report
    const message = this.#next()
    this.report.calls++
    this.#calls.push(this.link.call(message).catch(({ sent }: { sent?: boolean }) => {
      if (sent === false) unsent.push(message.n)
      else unanswered.push(message.n)
    }))
  }

  #next (): Numbered {
    return { client: this.report.client, n: ++this.report.count }
  }
}
