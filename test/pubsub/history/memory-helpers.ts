import { topic } from '../../../src/index.ts'
import { exhaustBufferPool, MIB } from '../../helpers/memory.ts'
import type { App } from '../../helpers/server.ts'

/** The per-message overhead is an estimate, and the measurement includes compiled code. */
export const TOLERANCE = 1.5
export const KEEP = { messages: 65_536, ms: 3_600_000 }

/** Broadcasts small messages between other allocations, until `isDone` returns true. */
export async function broadcastUntil (
  app: App, topicCount: number, isDone: (n: number) => boolean
): Promise<void> {
  const results: Array<Promise<unknown>> = []
  for (let n = 0; !isDone(n); n++) {
    const name = `room ${n % topicCount}`
    results.push(app.websock.broadcast(topic(name, { keep: KEEP }), { text: `hello ${n}` }))
    exhaustBufferPool()
  }
  await Promise.all(results)
}

export function describe (bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB are retained`
}
