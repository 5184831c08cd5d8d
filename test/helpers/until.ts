import { setImmediate as turn, setTimeout as later } from 'node:timers/promises'
import type { Teardown } from './server.ts'

/** Polls until the condition is true. Rejects after 20 s, with `what` in the message. */
export async function until (
  condition: () => boolean | Promise<boolean>, what = String(condition)
): Promise<void> {
  // A fake clock can stop `performance.now()`.
  const deadline = process.uptime() + 20
  for (let polls = 0; !await condition(); polls++) {
    if (process.uptime() > deadline) throw new Error(`not within 20 s: ${what}`)
    await (polls < 100 ? turn() : later(2))
  }
}

/** Polls until `isWanted` accepts the result. Rejects with the last result after `timeoutMs`. */
export async function untilAnswered<T> (
  ask: () => Promise<T>, isWanted: (answer: T) => boolean, timeoutMs = 15_000
): Promise<T> {
  const deadline = performance.now() + timeoutMs
  for (;;) {
    const answer = await ask()
    if (isWanted(answer)) return answer
    if (performance.now() > deadline) throw new Error(`still ${JSON.stringify(answer)}`)
    await later(10)
  }
}

/** Waits a few event loop turns, so that data that has already arrived takes effect. */
export async function turns (): Promise<void> {
  for (let i = 0; i < 20; i++) await turn()
}

export function gate (): { opened: Promise<void>, open: () => void } {
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => { open = resolve })
  return { opened, open }
}

/** Collects these process events until the test ends. A collected `warning` is not printed. */
export function watchProcess (t: Teardown, ...events: string[]): Error[] {
  const seen: Error[] = []
  const see = (error: Error): void => { seen.push(error) }
  const printers = events.includes('warning') ? process.listeners('warning') : []
  for (const printer of printers) process.off('warning', printer)
  for (const event of events) process.on(event, see)
  t.teardown(() => {
    for (const event of events) process.off(event, see)
    for (const printer of printers) process.on('warning', printer)
  })
  return seen
}

/** Resolves with the error that a promise rejects with. Rejects if the promise resolves. */
export function errorOf (promise: Promise<unknown>): Promise<unknown> {
  return promise.then((value) => {
    throw new Error(`expected a rejection, got ${JSON.stringify(value)}`)
  }, (error: unknown) => error)
}
