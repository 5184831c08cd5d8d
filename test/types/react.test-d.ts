// The types of the hooks.
import type { JoinReference, StreamReference } from '../../src/client/index.ts'
import { useJoin, useStream } from '../../src/react/index.ts'
import { expectType } from './expect.ts'

declare const room: JoinReference<{ id: string }, string[], string>
declare const lock: JoinReference<void, 'held', never>
declare const words: StreamReference<{ id: string }, string>
declare const enabled: boolean | undefined
const id = { id: 'a' }

const { status, value, error } = useJoin(room, id, {
  enabled,
  onMessage: (all, item) => [...all, item]
})
expectType<string[] | undefined>()(value)
if (status === 'live' || status === 'rejoining') expectType<string[]>()(value)
if (status === 'failed') expectType<Error>()(error)

expectType<Set<string> | undefined>()(useJoin(room, id, {
  onJoin: (all) => new Set(all),
  onMessage: (all, item) => new Set(all).add(item)
}).value)
expectType<'held' | undefined>()(useJoin(lock, undefined).value)

// @ts-expect-error -- its messages would be dropped
useJoin(room, id)
// @ts-expect-error -- not the input
useJoin(room, { id: 1 }, { onMessage: (all) => all })
// @ts-expect-error -- not the value
useJoin(room, id, { onMessage: (_all, item) => item })
// @ts-expect-error -- not a join
useJoin(words, id, { onMessage: (all) => all })

expectType<string[]>()(useStream(words, id, { enabled }).value)
const length = useStream(words, id, { initial: 0, onMessage: (sum, word) => sum + word.length })
expectType<number>()(length.value)
if (length.status === 'failed') expectType<Error>()(length.error)

// @ts-expect-error -- no `initial`
useStream(words, id, { onMessage: (text: string, word: string) => text + word })
// @ts-expect-error -- not a stream
useStream(room, id)
