import { writeLog, type Log, type LogFields, type LogLevel } from './log.ts'

const MINUTE_MS = 60_000
/** The maximum number of distinct `warnOnce` entries between two `forgetWarnings` calls. */
const MAX_WARNINGS = 10

/** A logger for entries that could repeat often enough to flood the log. */
export class ThrottledLogger {
  readonly #log: Log
  /** Added to every entry. */
  readonly #fields: object
  readonly #writtenAt = new Map<string, number>()
  /** The keys that `warnOnce` has logged. */
  readonly #warnings = new Set<string>()

  constructor (log: Log, fields: object = {}) {
    this.#log = log
    this.#fields = fields
  }

  /** Logs without throttling. */
  write (level: LogLevel, fields: LogFields, message: string): void {
    writeLog(this.#log, level, { ...this.#fields, ...fields }, message)
  }

  /** Logs each distinct message at most once per `everyMs`. */
  logThrottled (level: LogLevel, fields: LogFields, message: string, everyMs = MINUTE_MS): void {
    if (this.isDue(message, everyMs)) this.write(level, fields, message)
  }

  /** Returns true at most once per `everyMs` for a message, which the caller then logs. */
  isDue (message: string, everyMs = MINUTE_MS): boolean {
    const now = performance.now()
    if (now - (this.#writtenAt.get(message) ?? -Infinity) < everyMs) return false
    this.#writtenAt.set(message, now)
    return true
  }

  /** Logs once per key, until `forgetWarnings` is called. */
  warnOnce (fields: LogFields, message: string, key = message, level: LogLevel = 'warn'): void {
    if (this.#warnings.has(key) || this.#warnings.size >= MAX_WARNINGS) return
    this.#warnings.add(key)
    this.write(level, fields, message)
  }

  forgetWarnings (): void {
    this.#warnings.clear()
  }
}
