/**
 * A task for the end of a tick: it runs when the current synchronous code has returned. Must not
 * throw.
 */
export interface TickTask {
  endTick (): void
}

/**
 * A task for the end of a turn: it runs when the event loop has handled all reads. Must not throw.
 */
export interface TurnTask {
  endTurn (): void
}

/** Creates the timers of connections. */
export interface Clock {
  setTimeout (task: () => void, ms: number): Alarm
  setInterval (task: () => void, ms: number): Alarm
  clearTimeout (alarm: Alarm): void
}

export interface Alarm {
  unref (): unknown
}

/** The longest time of a timer. Node runs a longer one after 1 ms, with a warning. */
export const MAX_TIMER_MS = 2_147_483_647

// Taken once: a test of the application may mock these functions and never run their tasks.
const { nextTick } = process
const { setImmediate } = globalThis

/** How long code that need not wait may keep the event loop in one turn. */
const SLICE_MS = 5

/** How often the event loop is watched. */
const WATCH_MS = 200
/** A watch that is less late than this has found a busy process, not one that stood still. */
const USUAL_DELAY_MS = 100

/**
 * Runs the tasks of one app at the end of a tick or of a turn of the event loop, and measures time
 * without the time in which this process stood still: its event loop was blocked, or the process or
 * its machine was paused.
 */
export class EventLoop {
  /** Replaced by tests that advance time themselves. */
  // A cast, because `clearTimeout` of Node does not accept every `Alarm`.
  clock: Clock = globalThis as unknown as Clock
  #tickTasks: TickTask[] = []
  #turnTasks: TurnTask[] = []
  /** When the slice of this turn ends, in ms of `performance.now()`. */
  #sliceEndsAt: number | undefined
  /** When the next watch is due, in ms of `performance.now()`. */
  #watchAt = Infinity
  /** How long the process stood still in all, how long the last time, and when that ended. */
  #lostMs = 0
  #lastLostMs = 0
  #lastLostAt = 0

  /** Notices from now on that the process stands still. Returns a function that ends it. */
  watch (): () => void {
    const watch = (): void => {
      this.#watchAt = this.#notice() + WATCH_MS
    }
    watch()
    const timer = setInterval(watch, WATCH_MS).unref()
    return () => {
      clearInterval(timer)
      this.#watchAt = Infinity
    }
  }

  /**
   * The time in ms, of a clock that stands still while the process does. Time limits of peers and
   * of handlers use it. It may run on for the first 300 ms of a stand-still.
   */
  now (): number { return this.#notice() - this.#lostMs }

  /**
   * How long the process has just stood still, in ms: less with each ms since then. What peers sent
   * meanwhile is read about now.
   */
  justLostMs (): number {
    return Math.max(0, this.#lastLostMs - (this.#notice() - this.#lastLostAt))
  }

  /** Returns `performance.now()`. */
  #notice (): number {
    const now = performance.now()
    const lateMs = now - this.#watchAt - USUAL_DELAY_MS
    if (lateMs > 0) {
      this.#lostMs += lateMs
      this.#lastLostMs = lateMs
      this.#lastLostAt = now
      this.#watchAt = now + WATCH_MS
    }
    return now
  }

  /** Runs a task at the end of the tick, in the order of the calls. */
  atEndOfTick (task: TickTask): void {
    if (this.#tickTasks.push(task) === 1) nextTick(this.#endTick)
  }

  /**
   * Runs a task at the end of the turn, in the order of the calls. Not in a microtask: microtasks
   * run before the next read, so connections that keep posting infos to each other would block all
   * others.
   */
  atEndOfTurn (task: TurnTask): void {
    if (this.#turnTasks.push(task) === 1) setImmediate(this.#endTurn)
  }

  /**
   * Resolves at once, and in the next turn when this one has lasted long. A loop that awaits only
   * promises would let no timer run and no socket be read.
   */
  async share (): Promise<void> {
    const now = performance.now()
    if (this.#sliceEndsAt === undefined) {
      this.#sliceEndsAt = now + SLICE_MS
      this.atEndOfTurn({ endTurn: () => { this.#sliceEndsAt = undefined } })
    } else if (now > this.#sliceEndsAt) {
      await new Promise<void>((resolve) => { this.atEndOfTurn({ endTurn: resolve }) })
    }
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

/** A time limit by the clock of the event loop. */
export class TimeLimit {
  readonly #loop: EventLoop
  readonly #task: () => void
  readonly #until: number
  #isOver = false
  #timer: NodeJS.Timeout

  constructor (loop: EventLoop, ms: number, task: () => void) {
    this.#loop = loop
    this.#task = task
    this.#until = loop.now() + ms
    this.#timer = setTimeout(end, ms, this)
  }

  stop (): void { clearTimeout(this.#timer) }
  /** Lets the process end before the limit. */
  unref (): void { this.#timer.unref() }

  end (): void {
    if (this.#isOver) return this.#task()
    const leftMs = this.#until - this.#loop.now()
    // One more turn, in which everything is read that has arrived in time.
    this.#isOver = leftMs <= 0
    // Node 24 prints a TimeoutNegativeWarning for a negative delay.
    this.#timer = setTimeout(end, Math.max(0, leftMs), this)
  }
}

function end (limit: TimeLimit): void { limit.end() }
