// What `slowPeer: 'wait'` does for a source that sends from outside the mailbox.
import t, { type Test } from 'tap'
import { startManual } from '../../helpers/manual-link.ts'
import { turns, until } from '../../helpers/until.ts'

const MESSAGES = Array.from({ length: 100 }, (_, n) => String(n).padEnd(1000, '.'))

async function startStalled (t: Test) {
  const manual =
    await startManual(t, { slowPeer: 'wait', maxBufferedBytes: 4000, maxMailboxLength: 4 })
  manual.client.stopReading()
  return manual
}

void t.test('a source that keeps sending gets 1013, and the error names ws.drained', async (t) => {
  const { ws, client, logs } = await startStalled(t)
  for (const message of MESSAGES) {
    ws.send(message)
    await turns()
  }
  await client.read()
  t.equal(client.closeCode, 1013)
  t.strictSame(logs.map(({ msg }) => msg), ['the mailbox is full: the connection is closed'])
  t.match(logs[0]?.err?.message, /^The mailbox is full: messages that wait .*`ws\.drained\(\)`/)
  t.notMatch(logs[0]?.err?.message, 'infoOverflow')
})

void t.test('a source that awaits ws.drained loses no message', async (t) => {
  const { ws, client, logs } = await startStalled(t)
  ws.run(async () => {
    for (const message of MESSAGES) {
      ws.send(message)
      await turns()
      if (!await ws.drained()) break
    }
  })
  await until(() => ws.bufferedBytes > 2000)
  for (let n = 0; n < MESSAGES.length; n++) await turns()
  await client.read()
  await until(() => client.frames().length === MESSAGES.length)
  t.strictSame(client.frames().map(({ payload }) => String(payload)), MESSAGES)
  t.strictSame(logs, [])
})
