import { after } from './real-time.ts'

/** Waits for conditions without polling: the owner calls `check` whenever its state changes. */
export class Changes {
  readonly #checks = new Set<() => void>()

  /** Evaluates the conditions of all pending `until` calls. */
  check (): void {
    for (const check of [...this.#checks]) check()
  }

  /** Resolves with true as soon as the condition is true, or with false after `ms`. */
  async until (ms: number, condition: () => boolean): Promise<boolean> {
    if (condition()) return true
    return new Promise((resolve) => {
      const finish = (isTrue: boolean): void => {
        cancel()
        this.#checks.delete(check)
        resolve(isTrue)
      }
      const check = (): void => { if (condition()) finish(true) }
      const cancel = after(ms, () => finish(false))
      this.#checks.add(check)
    })
  }
}
