import t from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { room, startPair } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

void t.test('a message that makes Redis disconnect blocks only its own topic', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { admin, one } = await startPair(t)
  await admin.ask('CONFIG', 'SET', 'proto-max-bulk-len', '1mb')
  const broadcast = (id: string, text = '') =>
    one.app.websock.broadcast(room(id), { event: 'said', n: 1, text })
  t.equal(await broadcast('a', 'x'.repeat(2_000_000)), undefined)
  await until(async () => await broadcast('b') !== undefined, 'a message of another topic')
  t.equal(await broadcast('a'), undefined, 'later messages do not overtake it')
})
