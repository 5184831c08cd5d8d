// Runs the reference's mutation that updates a presence entry, with the join of "Presence".
import t from 'tap'
import { joinRoom } from '../../helpers/example/plugins.ts'
import { evaluateBlock, openTab, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'

void t.test('a status changes only the entry of a tab that is still in the room', async (t) => {
  const server = await serveProcedures(t, {
    watch: await evaluateBlock('guides/presence', 'procedure.join', 'online'),
    setStatus: await evaluateBlock('reference/procedures', 'setStatus', 'setStatus')
  })
  const listMetas = () => server.app.websock.presence('online lobby').map(({ meta }) => meta)
  const { api, client } = openTab(t, server)
  const room = await joinRoom(client, { room: 'lobby' })
  await api.setStatus({ room: 'lobby', status: 'typing' })
  t.strictSame(listMetas(), [{ status: 'typing' }])

  room.leave()
  await api.setStatus({ room: 'lobby', status: 'active' })
  t.strictSame(listMetas(), [])

  await joinRoom(openTab(t, server).client, { room: 'lobby' })
  await api.setStatus({ room: 'lobby', status: 'typing' })
  t.strictSame(listMetas(), [{ status: 'active' }], 'the entry of another tab does not count')
})
