import assert from 'node:assert/strict'
import type { EngineLog, LogEntry, Retention } from '../../server/engine.ts'
import { isEntryId } from '../../wire/position.ts'

export const KEEP: Retention = { messages: 100, ms: 60_000 }
export const TOPIC = 'k:a {kept} topic'

/** Reads all entries of `TOPIC` after an id, page by page. */
export async function readAll (log: EngineLog, after: string): Promise<LogEntry[]> {
  const all: LogEntry[] = []
  for (;;) {
    const { newest, entries } = await log.read(TOPIC, all.at(-1)?.id ?? after, 20)
    all.push(...entries)
    if (entries.length === 0 || all.at(-1)?.id === newest) return all
  }
}

/** Asserts that each entry has a valid id and names its predecessor, starting at `initialId`. */
export function assertChain (entries: readonly LogEntry[], initialId: string): void {
  const ids = entries.map(({ id }) => id)
  assert.deepEqual(entries.map(({ previous }) => previous), [initialId, ...ids.slice(0, -1)])
  for (const id of ids) assert.ok(isEntryId(id), `${id} is 1 to 57 letters, digits, - and _`)
}

export function assertSameEntries (
  actual: readonly LogEntry[], expected: readonly LogEntry[]
): void {
  const describe = ({ id, previous, payload }: LogEntry): string =>
    `${previous} ${id} ${Buffer.from(payload).toString('hex')}`
  assert.deepEqual(actual.map(describe), expected.map(describe))
}

/** Returns the first byte of each entry. The cases use it to number their messages. */
export function numbersOf (entries: readonly LogEntry[]): Array<number | undefined> {
  return entries.map(({ payload }) => payload[0])
}
