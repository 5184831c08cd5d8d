import t from 'tap'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { ready, startTwo } from '../helpers/pubsub/cluster.ts'

void t.test('`except: null` excludes nobody, on any node', async (t) => {
  const network = new MemoryNetwork()
  const [one, two] = await startTwo(t, () => network.createEngine())
  const clients = [await one.join('news'), await two.join('news')]
  await ready(one, two)
  // As a JavaScript app reads the stored address of a user who is not connected.
  const options = { except: null as never }
  one.app.websock.broadcast('news', 'hello', options)
  for (const client of clients) t.equal(await client.next(), 'hello')
  one.app.websock.publish('news', 'hello', options)
  for (const client of clients) t.equal(await client.next(), 'info hello')
  one.app.websock.publish('news', 'again', null as never)
  for (const client of clients) t.equal(await client.next(), 'info again')
})
