// `client.close()` while messages are unconfirmed.
import type { TerminateReason } from '../../src/index.ts'
import { Sender, settle, start } from '../helpers/client/sender.ts'
import { crash, INVALID, Site } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, turns, until } from '../helpers/until.ts'

const LINGER_MS = 30_000

test('the state changes immediately, and the socket stays open for the backlog', async (t) => {
  const save = gate()
  const reasons: TerminateReason[] = []
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, handler: { terminate: (reason) => { reasons.push(reason) } }
  })
  sender.send(1, 2, 3)
  sender.close(4000, 'end of shift')
  t.strictSame(sender.client.getSnapshot(), {
    status: 'closed', code: 4000, reason: 'end of shift'
  })
  t.strictSame(sender.send(4), ['refused'])
  await until(() => site.runs[0]!.length === 1)
  await turns()
  t.equal(sender.socket.readyState, sender.socket.OPEN)
  t.equal(site.connections[0]!.signal.aborted, false)
  save.open()

  t.strictSame(await sender.finish(), { runs: [[1, 2, 3]], dropped: [], lost: [], ends: [] })
  t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: 'end of shift' }])
  t.equal(site.connections[0]!.signal.aborted, true)
})

test('reports a failure in the backlog, and drops what is behind it', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 1: () => save.opened, 2: crash } })
  sender.send(1, 2, 3)
  sender.close()
  await until(() => site.runs[0]!.length === 1)
  await turns()
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1, 2]], dropped: [3], lost: [[2, 'failed']], ends: []
  })
})

test('reports an invalid message in the backlog as invalid', async (t) => {
  const { sender } = await start(t)
  sender.send(1, { n: 2, text: INVALID }, 3)
  sender.close()

  t.strictSame(await sender.finish(), {
    runs: [[1]], dropped: [3], lost: [[2, 'invalid']], ends: []
  })
})

test('reports an invalid message that is queued when the goodbye arrives as invalid', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 1: () => save.opened } })
  sender.send(1, { n: 2, text: INVALID }, 3)
  sender.close()
  await until(() => site.runs[0]!.length === 1)
  await turns()
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1]], dropped: [3], lost: [[2, 'invalid']], ends: []
  })
})

test('a close in onOpen, before the first receipt, still gets its report', async (t) => {
  const site = await Site.start(t, { script: { 2: crash } })
  const sender: Sender = new Sender(t, site, {
    scope: () => 'same',
    onOpen () {
      sender.send(1, 2, 3)
      sender.close()
    }
  })

  t.strictSame(await sender.finish(), {
    runs: [[1, 2]], dropped: [3], lost: [[2, 'failed']], ends: []
  })
})

test('drops the queue of a client that is not connected', async (t) => {
  const sender = new Sender(t, await Site.start(t))
  t.strictSame(sender.send(1, 2), ['queued', 'queued'])
  sender.close()

  t.strictSame(await sender.finish(), { runs: [], dropped: [1, 2], lost: [], ends: [] })
})

test('reports the messages as unconfirmed after 30 s without a receipt', async (t, clock) => {
  const { sender } = await start(t)
  sender.socket.pause()
  sender.send(1)
  sender.close()

  await clock.advance(LINGER_MS - 1)
  t.strictSame(sender.lost, [])
  await clock.advance(1)
  t.strictSame(sender.lost, [[1, 'unconfirmed']])
})

test('does not wait for a call, which it rejects', async (t) => {
  const save = gate()
  const { sender } = await start(t, { script: { 1: () => save.opened } })
  const call = settle(sender.api.save({ n: 1 }))
  sender.close()

  t.equal(sender.socket.readyState, sender.socket.CLOSING)
  t.strictSame(await call, { code: 'lost', sent: true })
  save.open()
})
