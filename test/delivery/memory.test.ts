import t from 'tap'
import { startScripted } from '../helpers/client/connect.ts'
import { Sender, start } from '../helpers/client/sender.ts'
import { MIB, retainedBy } from '../helpers/memory.ts'
import { gate, until } from '../helpers/until.ts'

const MESSAGES = 200
/** Each call returns a string of its own, of 100 kB. */
const createText = (): string => Buffer.alloc(100_000, 'x').toString()

void t.test('the client keeps no message that a receipt has confirmed', async (t) => {
  const { site, sender } = await start(t, {}, { maxBufferedBytes: 2 * MIB })

  const bytes = await retainedBy(async () => {
    for (let n = 1; n <= MESSAGES; n++) {
      await until(() => sender.client.send({ n, text: createText() }) === 'sent')
      await site.untilReceived(n)
    }
  })
  t.ok(bytes < 8 * MIB, `${bytes} bytes`)
})

void t.test('it keeps about maxBufferedBytes for a server that is stuck', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, options: { maxMailboxBytes: 100 * MIB }
  }, { maxBufferedBytes: MIB })
  let accepted = 0

  const bytes = await retainedBy(async () => {
    for (let n = 1; n <= MESSAGES; n++) {
      if (sender.client.send({ n, text: createText() }) === 'sent') accepted++
      await site.untilReceived(accepted)
    }
  })
  save.open()
  t.equal(accepted, 11)
  t.ok(bytes < 8 * MIB, `${bytes} bytes`)
})

void t.test('it neither keeps nor refuses messages for a silent foreign server', async (t) => {
  let received = 0
  const server = await startScripted(t, ({ socket }) => {
    socket.removeAllListeners('message').on('message', () => { received++ })
  })
  const sender = new Sender(t, { url: server.url, runs: [] }, { maxBufferedBytes: MIB })
  await sender.untilOpen()

  const bytes = await retainedBy(async () => {
    for (let n = 1; n <= MESSAGES; n++) {
      sender.client.send({ n, text: createText() })
      await until(() => received === n)
    }
  })
  t.ok(bytes < 8 * MIB, `${bytes} bytes`)
})
