import { nextTick, nextTurn } from './real-scheduling.ts'

/** A task that runs when the current synchronous code has returned (`nextTick`). Must not throw. */
export interface TickTask {
  endTick (): void
}

/** A task that runs after the event loop has handled I/O (`setImmediate`). Must not throw. */
export interface TurnTask {
  endTurn (): void
}

/** The timer functions that connections use. */
export interface Clock {
  /** True for the clock of `drive`, which accepts any delay and does not move `Date.now()`. */
  readonly isManual?: true
  /** How far that clock has been moved. */
  readonly elapsedMs?: number
  setTimeout (task: () => void, ms: number): TimerHandle
  setInterval (task: () => void, ms: number): TimerHandle
  clearTimeout (timer: TimerHandle): void
}

/** The handle of a timer. */
export interface TimerHandle {
  /** A fake timer may lack it. */
  ref? (): unknown
  unref (): unknown
}

/**
 * Clears an unref'd timer whose delay varies. Node keeps a list for each distinct delay, and frees
 * it before that has passed only if the last timer to leave it is ref'd.
 */
export function clearUnrefTimer (clock: Clock, timer: TimerHandle): void {
  timer.ref?.()
  clock.clearTimeout(timer)
  // A test may have faked `clearTimeout` since, and the timer would then keep its process alive.
  timer.unref()
}

/** The maximum delay of a timer. Node runs a longer one after 1 ms, with a warning. */
export const MAX_TIMER_MS = 2_147_483_647

/** How long a loop that calls `yieldIfDue` may run before it yields to the event loop. */
const TIME_SLICE_MS = 5

/** More calls of `yieldIfRetrying` than this in one turn count as a loop. */
const MAX_FAILURES_PER_TURN = 10_000

/** The interval of the timer that detects stalls. */
const STALL_CHECK_MS = 200
/** If that timer is late by less than this, the process is busy, not stalled. */
const TOLERATED_LAG_MS = 100

/**
 * Schedules the deferred tasks of one app, and provides a clock that excludes stalls.
 *
 * A *tick* is one run of synchronous code, and a *turn* is one iteration of the event loop. A
 * *stall* is a period in which the loop was blocked, or the process or its machine was suspended.
 * Timeouts exclude stalls, so that clients are not disconnected for the server's own pause.
 */
export class EventLoop {
  /** Tests replace it with a fake clock. Cast, as Node's `clearTimeout` takes only its timers. */
  clock: Clock = globalThis as unknown as Clock
  #tickTasks: TickTask[] = []
  #turnTasks: TurnTask[] = []
  /** When this turn's time slice ends, in ms of `performance.now()`. */
  #sliceEndsAt: number | undefined
  #failuresInTurn = 0
  /** When the next stall check is due, in ms of `performance.now()`. */
  #nextCheckAt = Infinity
  #totalStallMs = 0
  /** The length of the most recent stall, and when it ended. */
  #lastStallMs = 0
  #lastStallEndedAt = 0

  /** Starts detecting stalls. Returns a function that stops it. */
  watch (): () => void {
    const check = (): void => {
      this.#nextCheckAt = this.#detectStall() + STALL_CHECK_MS
    }
    check()
    const timer = setInterval(check, STALL_CHECK_MS).unref()
    return () => {
      clearInterval(timer)
      this.#nextCheckAt = Infinity
    }
  }

  /**
   * Returns the time in ms, on a clock that pauses during stalls. Timeouts for clients and handlers
   * use it. Up to the first 300 ms of a stall may go undetected.
   */
  now (): number { return this.#detectStall() - this.#totalStallMs }

  /** Returns the total length of all stalls so far, in ms. */
  totalStallMs (): number {
    this.#detectStall()
    return this.#totalStallMs
  }

  /**
   * Returns the length of the last stall in ms, minus the time since it ended. While this is
   * positive, data that clients sent during the stall is arriving in a burst.
   */
  recentStallMs (): number {
    return Math.max(0, this.#lastStallMs - (this.#detectStall() - this.#lastStallEndedAt))
  }

  /** Records a stall if the check is overdue. Returns `performance.now()`. */
  #detectStall (): number {
    const now = performance.now()
    const lateMs = now - this.#nextCheckAt - TOLERATED_LAG_MS
    if (lateMs > 0) {
      this.#totalStallMs += lateMs
      this.#lastStallMs = lateMs
      this.#lastStallEndedAt = now
      this.#nextCheckAt = now + STALL_CHECK_MS
    }
    return now
  }

  /** Runs a task at the end of the tick. Tasks run in the order in which they were added. */
  atEndOfTick (task: TickTask): void {
    if (this.#tickTasks.push(task) === 1) nextTick(this.#endTick)
  }

  /**
   * Runs a task at the end of the turn, in order. Not in a microtask: those run before the next
   * read, so connections that keep posting infos to each other would starve all others.
   */
  atEndOfTurn (task: TurnTask): void {
    if (this.#turnTasks.push(task) === 1) nextTurn(this.#endTurn)
  }

  /** Like `atEndOfTurn`, but no other task runs between this one and its microtasks. */
  aloneAtEndOfTurn (task: TurnTask): void { nextTurn(() => task.endTurn()) }

  /**
   * Yields to the event loop if this turn has used up its time slice. A loop that awaits only
   * resolved promises would otherwise starve timers and sockets.
   */
  async yieldIfDue (): Promise<void> {
    const now = performance.now()
    if (this.#sliceEndsAt === undefined) {
      this.#sliceEndsAt = now + TIME_SLICE_MS
      this.atEndOfTurn({ endTurn: () => { this.#sliceEndsAt = undefined } })
    } else if (now > this.#sliceEndsAt) {
      // Each loop resumes in a callback of its own. Loops that resumed together would alternate
      // after every `await`, and each switch of connection flushes the `WriteBatcher`.
      await new Promise<void>((resolve) => { nextTurn(resolve) })
    }
  }

  /**
   * Await this before reporting a failure that can be immediate, so that a loop that retries cannot
   * freeze the process. Any other caller keeps its place in the turn.
   */
  async yieldIfRetrying (): Promise<void> {
    if (this.#failuresInTurn++ === 0) {
      // Not `atEndOfTurn`, which would keep an idle process alive for another turn.
      nextTurn(() => { this.#failuresInTurn = 0 }).unref?.()
    }
    if (this.#failuresInTurn > MAX_FAILURES_PER_TURN) await this.yieldIfDue()
  }

  readonly #endTick = (): void => {
    const due = this.#tickTasks
    this.#tickTasks = []
    for (const task of due) task.endTick()
  }

  readonly #endTurn = (): void => {
    const due = this.#turnTasks
    this.#turnTasks = []
    for (const task of due) task.endTurn()
  }
}

/** A timeout that does not count stalls of the process. */
export class StallAwareTimeout {
  readonly #loop: EventLoop
  readonly #task: () => void
  readonly #deadline: number
  #hasExpired = false
  #timer: NodeJS.Timeout

  constructor (loop: EventLoop, ms: number, task: () => void) {
    this.#loop = loop
    this.#task = task
    this.#deadline = loop.now() + ms
    this.#timer = setTimeout(end, ms, this)
  }

  stop (): void { clearTimeout(this.#timer) }
  /** Lets the process exit while the timeout is pending. */
  unref (): void { this.#timer.unref() }

  end (): void {
    if (this.#hasExpired) return this.#task()
    const leftMs = this.#deadline - this.#loop.now()
    // After the deadline, allow one more turn to read data that arrived in time.
    this.#hasExpired = leftMs <= 0
    // Node prints a TimeoutNegativeWarning for a negative delay.
    this.#timer = setTimeout(end, Math.max(0, leftMs), this)
  }
}

function end (limit: StallAwareTimeout): void { limit.end() }

/**
 * The time limit of user code that is cleaning up. Stalls do not count. Unlike `StallAwareTimeout`,
 * only a stall extends it, so it also expires under an application's fake timers.
 */
export class CleanupTimeout {
  readonly #loop: EventLoop
  readonly #task: () => void
  readonly #deadline: number
  #timer: NodeJS.Timeout

  constructor (loop: EventLoop, ms: number, task: () => void) {
    this.#loop = loop
    this.#task = task
    this.#deadline = loop.now() + ms
    this.#timer = this.#startTimer(ms)
  }

  stop (): void { clearTimeout(this.#timer) }
  /** Lets the process exit while the timeout is pending. */
  unref (): void { this.#timer.unref() }

  #startTimer (ms: number): NodeJS.Timeout {
    const loop = this.#loop
    const earlierStallMs = loop.totalStallMs()
    return setTimeout(() => {
      const leftMs = Math.min(loop.totalStallMs() - earlierStallMs, this.#deadline - loop.now())
      if (leftMs > 0) this.#timer = this.#startTimer(leftMs)
      else this.#task()
    }, ms)
  }
}
