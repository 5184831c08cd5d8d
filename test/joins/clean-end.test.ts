import t from 'tap'
import { gate } from '../helpers/until.ts'
import { startRooms } from './helpers.ts'

void t.test('endJoins follows a broadcast that waits for another join of the topic', async (t) => {
  const hasSubscribed = gate()
  const allowed = gate()
  const { peer, websock } = await startRooms(t, {
    check () {
      hasSubscribed.open()
      return allowed.opened
    }
  })
  await peer.ask({ event: 'watch', id: 'a', ref: 1 })
  peer.send({ event: 'open', id: 'a', ref: 2 })
  await hasSubscribed.opened
  websock.broadcast('a', { text: 'last' })
  await websock.endJoins('a')
  allowed.open()
  t.match(await peer.take(3), [
    { text: 'last' },
    { $ended: 1, error: { statusCode: 410 } },
    { $reply: 2, error: { statusCode: 410 } }
  ])
})
