// History can hold encodings that are no longer written, and that no fixture in stored/ has.
import t from 'tap'
import { topic } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { startEngine } from '../helpers/brokers/engines.ts'
import { follow, next, startFollowing, type Message } from './stored-helpers.ts'

const KEEP = { messages: 10, ms: 600_000 }
/** Version 1, a broadcast, tagged JSON, the node `peer`, and no excluded connection. */
const HEADER = '\x01\x01\x03\x04peer\0'

void t.test('replays an object that was stored with its getters', async (t) => {
  const network = new MemoryNetwork({ log: true })
  const { engine } = await startEngine(t, network.createEngine())
  const body = ['\0o', { event: 'user', tags: ['\0e', 'a'], score: '\0nNaN' }, { name: 'ann' }]
  await engine.log!.append('k:users', Buffer.from(HEADER + JSON.stringify(body)), KEEP)
  const users = topic<{ Message: Message }>('users', { keep: KEEP })

  const client = await follow(t, await startFollowing(t, network.createEngine(), [users]), 0)

  t.hasStrict(await next(client), { event: 'joined' })
  const { position, ...message } = await next(client) as Message
  t.type(position, 'string')
  t.strictSame(message, { event: 'user', tags: new Set(['a']), score: NaN })
})
