import { pingFrame } from '../../src/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { startManual } from '../helpers/manual-link.ts'
import { text, wire } from '../helpers/raw.ts'
import { turns } from '../helpers/until.ts'

const UNSENDABLE = { code: 'FST_WEBSOCK_UNSENDABLE' }

test('ref.close accepts only valid codes, and a reason of up to 123 bytes', async (t) => {
  const { client, ws } = await startManual(t)
  const reason = '€'.repeat(41)
  for (const code of [999, 1004, 1006, 1015, 2999, 3000.5, 5000]) {
    t.throws(() => ws.ref.close(code), UNSENDABLE, `code ${code}`)
  }
  t.throws(() => ws.ref.close(1000, `${reason}x`), UNSENDABLE)
  ws.ref.close(1014, reason)
  await turns()
  t.strictSame(wire(client), [`close 1014 ${reason}`])
})

for (const owner of ['ws', 'ref']) {
  test(`${owner}.close sends 1000 by default`, async (t) => {
    const { client, ws } = await startManual(t)
    const target = owner === 'ws' ? ws : ws.ref
    target.close()
    await turns()
    t.strictSame(wire(client), ['close 1000'])
  })
}

test('a ping has at most 125 bytes', async (t) => {
  const { client, ws } = await startManual(t)
  const data = `${'é'.repeat(62)}x`
  ws.send(pingFrame(data))
  ws.send(pingFrame(`${data}x`))
  await turns()
  t.strictSame(wire(client), [`ping ${data}`, 'close 1011'])
})

test('closeAt rejects a time in seconds of any year from 2002 to 5000', async (t) => {
  const { ws } = await startManual(t)
  for (const year of [2002, 5000]) {
    t.throws(() => ws.closeAt(Date.UTC(year, 0) / 1000), { code: 'FST_WEBSOCK_INVALID_TIME' })
  }
})

test('a state of null replaces the state', async (t) => {
  const { client } = await startManual(t, {}, {
    init: (_args, ws) => ws.ok('ada'),
    handleIn: (_message, user, ws) => ws.push(String(user), null)
  })
  await client.send(text('log out'), text('log out'))
  t.strictSame(wire(client), ['text ada', 'text null'])
})

test('ws.publish excludes its own connection', async (t) => {
  const { app, client, ws } = await startManual(t, {}, {
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  ws.subscribe('room')
  ws.publish('room', 'own')
  app.websock.publish('room', 'other')
  await turns()
  t.strictSame(wire(client), ['text other'])
})

test('the methods of ws cannot be replaced', async (t) => {
  const { ws } = await startManual(t)
  for (const name of ['send', 'append', 'postAt']) {
    t.throws(() => Object.assign(ws, { [name]: () => {} }), TypeError, name)
  }
})
