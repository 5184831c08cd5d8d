// What 0.5.0 broadcast to write the files of this folder. clients.json has, for each store and
// topic, the position before the first message and that of each message.
import { createHash } from 'node:crypto'
import type { KeptOptions, KeptTopic } from '../../../../src/index.ts'
import type { Message } from '../../stored-helpers.ts'

export interface StoredTopic {
  readonly name: string
  readonly keep: KeptTopic['keep']
  readonly messages: readonly Message[]
  /** The id of each message, if it has one. */
  readonly ids: ReadonlyArray<KeptOptions['id']>
  /** `clearHistory` was called after this many messages. */
  readonly cleared?: number
}

export const WEEK_MS = 7 * 24 * 60 * 60_000

export const TOPICS: readonly StoredTopic[] = [
  {
    name: 'plain',
    keep: keep(100),
    messages: numbered(8),
    ids: [
      'a1', ['ann', '17'], undefined, ['ann1', '7'], 'x'.repeat(128),
      // Only JavaScript can pass these two.
      42 as never, [null, 'a'] as never,
      ['', 'a']
    ]
  },
  {
    name: 'räume/ünïcode 😀 {a tag} x\n*',
    keep: keep(100),
    messages: numbered(2, { text: 'é😀\0' }),
    ids: ['a1', ['zoë 😀', 'a b\n']]
  },
  {
    name: 'values',
    keep: keep(100),
    messages: [
      { event: 'bytes', data: new Uint8Array([0, 255, 10, 13]), buffer: Buffer.from([1, 2, 0]) },
      {
        event: 'values',
        at: new Date(0),
        map: new Map([[1, { a: new Set([1]) }]]),
        nan: NaN,
        no: undefined
      },
      { event: 'text', long: 'x'.repeat(9_000) }
    ],
    ids: [undefined, 'values']
  },
  // Its first ids have outlived their messages.
  { name: 'only three', keep: keep(3), messages: numbered(60), ids: idsOfOneBucket(60) },
  { name: 'another field }', keep: { ...keep(10), field: 'at' }, messages: numbered(2), ids: [] },
  { name: 'silent', keep: keep(10), messages: [], ids: [] },
  { name: 'cleared', keep: keep(10), messages: numbered(3), ids: ['1', '2', '3'], cleared: 2 },
  // In Redis, the second of these has moved the first to its spare key.
  { name: '{tag}posts:newest', keep: keep(10), messages: numbered(2), ids: ['1'] },
  { name: '{tag}posts', keep: keep(10), messages: numbered(2), ids: ['1'] },
  { name: 'orders', keep: keep(100), messages: numbered(2), ids: ['relayed', 'direct'] }
]

/**
 * The outbox of PostgreSQL has these broadcasts to `orders`. A third row between them repeats the
 * id `direct`.
 */
export const PENDING: ReadonlyArray<{ message: Message, id: KeptOptions['id'] }> = [
  { message: { event: 'from encodeBroadcast', at: new Date(1) }, id: ['order', 1 as never] },
  { message: { event: 'from SQL', text: 'é😀' }, id: 'order 2' }
]

/** `encoded` in clients.json is the result of `encodeBroadcast` for this message to `orders`. */
export const ENCODED: Message = { event: 'encoded earlier', at: new Date(2) }

function keep (messages: number): KeptTopic['keep'] {
  return { messages, ms: WEEK_MS }
}

function numbered (count: number, fields: object = {}): Message[] {
  return Array.from({ length: count }, (_, index) => ({ event: 'said', n: index + 1, ...fields }))
}

/** Ids that overflow one bucket of Redis ids format 1, so that only format 2 has the oldest. */
function idsOfOneBucket (count: number): string[] {
  const ids: string[] = []
  for (let n = 0; ids.length < count; n++) {
    if (createHash('sha256').update(`["${n}"]`).digest('base64url')[0] === 'A') ids.push(`${n}`)
  }
  return ids
}
