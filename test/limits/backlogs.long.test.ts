// The queued messages of clients that have left share a reserve.
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { startServerProcess } from '../helpers/server-process.ts'

const VISITS = 150
const MESSAGES_PER_VISIT = 30
const TEXT = 'x'.repeat(30_000)

const KINDS: Record<string, (ref: number, input: string) => unknown> = {
  messages: (_ref, input) => input,
  'concurrent mutations': (ref, input) => ({ $call: 'save', ref, input })
}

/** Sends messages, and leaves. */
async function visit (t: Test, port: number, user: string, messages: unknown[]): Promise<void> {
  const client = await connect(t, `ws://127.0.0.1:${port}/?user=${user}`)
  for (const message of messages) client.send(JSON.stringify(message))
  client.close()
  await client.closed
}

for (const [kind, build] of Object.entries(KINDS)) {
  for (const hasKeys of [false, true]) {
    const title = `a client that keeps leaving ${kind} costs only its own (keys: ${hasKeys})`
    void t.test(title, async (t) => {
      const server = await startServerProcess(
        t, 'stalled-server.js', ['--max-old-space-size=96'], { KEYS: String(hasKeys) }
      )
      const repeat = (length: number, input: string) =>
        Array.from({ length }, (_, ref) => build(ref, input))
      // With a key of its own, even a backlog that is larger than any of the other client's stays.
      const [count, input] = hasKeys ? [MESSAGES_PER_VISIT + 2, TEXT] : [3, 'saved']
      await visit(t, server.port, 'early', repeat(count, input))
      for (let visits = 0; visits < VISITS; visits++) {
        await visit(t, server.port, 'flooding', repeat(MESSAGES_PER_VISIT, TEXT))
      }
      await visit(t, server.port, 'late', repeat(count, input))

      const { saved, unhandled } = await server.ask<any>('recover')
      t.strictSame([saved.early, saved.late], [count, count])
      t.ok(unhandled > 0, 'the reserve was exceeded')
      t.equal(saved.flooding + unhandled, VISITS * MESSAGES_PER_VISIT, 'every loss is logged')
    })
  }
}
