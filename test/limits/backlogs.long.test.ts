// The queued messages of clients that have left share a reserve.
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { startServerProcess } from '../helpers/server-process.ts'

const VISITS = 150
const MESSAGES_PER_VISIT = 30
const TEXT = 'x'.repeat(30_000)

const KINDS: Record<string, (ref: number, input: string) => unknown> = {
  messages: (_ref, input) => input,
  // Such a call also retains its frame, so half of the text takes the same room.
  'concurrent mutations': (ref, input) =>
    ({ $call: 'save', ref, input: input.slice(input.length / 2) })
}

const ADDRESSES = { early: '192.0.2.1', flooding: '192.0.2.2', late: '2001:db8::3' }
type User = keyof typeof ADDRESSES

/** What tells the clients apart. */
const IDENTITIES = ['nothing', 'key', 'proxy'] as const
type Identity = (typeof IDENTITIES)[number]

/** Sends messages, and leaves. */
async function visit (
  t: Test, port: number, user: User, identity: Identity, messages: unknown[]
): Promise<void> {
  const headers = identity === 'proxy' ? { 'x-forwarded-for': ADDRESSES[user] } : {}
  const client = await connect(t, `ws://127.0.0.1:${port}/?user=${user}`, { headers })
  for (const message of messages) client.send(JSON.stringify(message))
  client.close()
  await client.closed
}

for (const [kind, build] of Object.entries(KINDS)) {
  for (const identity of IDENTITIES) {
    const title = `a client that keeps leaving ${kind} costs only its own (by ${identity})`
    void t.test(title, async (t) => {
      const server = await startServerProcess(
        t, 'stalled-server.js', ['--max-old-space-size=96'], { KEYS: String(identity === 'key') }
      )
      const repeat = (length: number, input: string) =>
        Array.from({ length }, (_, ref) => build(ref, input))
      // With a key of its own, even a backlog that is larger than any of the other client's stays.
      const [count, input] = identity === 'nothing' ? [3, 'saved'] : [MESSAGES_PER_VISIT + 2, TEXT]
      await visit(t, server.port, 'early', identity, repeat(count, input))
      for (let visits = 0; visits < VISITS; visits++) {
        await visit(t, server.port, 'flooding', identity, repeat(MESSAGES_PER_VISIT, TEXT))
      }
      await visit(t, server.port, 'late', identity, repeat(count, input))

      const { saved, unhandled } = await server.ask<any>('recover')
      t.strictSame([saved.early, saved.late], [count, count])
      t.ok(unhandled > 0, 'the reserve was exceeded')
      t.equal(saved.flooding + unhandled, VISITS * MESSAGES_PER_VISIT, 'every loss is logged')
    })
  }
}
