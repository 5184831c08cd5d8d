import type { Test } from 'tap'
import type { Engine } from '../../../src/index.ts'
import { findInternals } from '../../../src/server/plugin/plugin.ts'
import { addressOf, ready, startNode, startTwo } from './cluster.ts'

export type CreateEngine = () => Promise<Engine> | Engine

/** Runs the tests that two nodes must pass with every engine. */
export async function testTwoNodes (t: Test, createEngine: CreateEngine): Promise<void> {
  await t.test('every subscriber receives every message once, in order', async (t) => {
    const [one, two] = await startTwo(t, createEngine)
    const [a, b, c] = [await one.join('r'), await one.join('r'), await two.join('r')]
    const elsewhere = await two.join('other')
    await ready(one, two)
    one.app.websock.publish('r', { n: 1 })
    one.app.websock.broadcast('r', 'two')
    one.app.websock.publish('r', 'three', { except: addressOf(c) })
    one.app.websock.broadcast('r', 'four', { except: addressOf(a) })
    one.app.websock.publish('r', 'five', { except: one.app.websock.ref(addressOf(a)) })
    one.app.websock.publish('r', Buffer.from([0, 255, 1]))
    one.app.websock.broadcast('r', Buffer.from([2]))
    one.app.websock.broadcast('r', { opcode: 'binary', data: Buffer.from([3]) })
    // Broadcasts do not go through mailboxes, so their order among publications is not defined.
    const expected = (left: string): Array<string | Buffer> => [
      'info {"n":1}', 'two', 'info three', 'four', 'info five', Buffer.from([0, 255, 1]),
      Buffer.from([2]), Buffer.from([3])
    ].filter((x) => !left.includes(String(x)))
    for (const [client, left] of [[a, 'four, info five'], [b, '-'], [c, 'info three']] as const) {
      const wanted = expected(left).map(String).sort()
      const received = []
      while (received.length < wanted.length) received.push(String(await client.next()))
      t.strictSame(received.sort(), wanted)
    }
    for (let n = 0; n < 1000; n++) one.app.websock.publish('r', `${n}`)
    for (const client of [b, c]) {
      for (let n = 0; n < 1000; n++) {
        if ((await client.next()) !== `info ${n}`) t.fail(`${n} is out of order`)
      }
    }
    two.app.websock.publish('other', 'end')
    t.equal(await elsewhere.next(), 'info end', 'no message of the other topic before')
  })

  await t.test('ref.post reaches a connection on another node', async (t) => {
    const [one, two] = await startTwo(t, createEngine)
    const remote = await two.join('r')
    const ref = one.app.websock.ref(addressOf(remote))
    t.ok(ref.post('from afar'))
    t.equal(await remote.next(), 'info from afar')
  })

  await t.test('ref.close and ref.replace close a connection on any node', async (t) => {
    const [one, two] = await startTwo(t, createEngine)
    for (const node of [one, two]) {
      const [closed, replaced] = [await node.join('r'), await node.join('r')]
      t.ok(one.app.websock.ref(addressOf(closed)).close(4003, 'kicked'))
      t.strictSame(await closed.closed, { code: 4003, reason: 'kicked' })
      t.equal(await one.app.websock.ref(addressOf(replaced)).replace(), true)
      t.strictSame(await replaced.closed, { code: 1008, reason: 'replaced' })
    }
  })

  await t.test('ref.ask reaches a client on any node', async (t) => {
    const [one, two] = await startTwo(t, createEngine)
    const clients = [await one.join('r'), await two.join('r')]
    const ask = async (address: string, timeoutMs = 20_000): Promise<unknown> =>
      one.app.websock.ref(address).ask((ref) => JSON.stringify([ref]), { timeoutMs })
        .catch((error: Error) => error.message)
    for (const client of clients) {
      const asked = ask(addressOf(client))
      const [ref] = await client.nextJson<[string]>()
      client.send([70, Number(ref), 'yes'])
      t.strictSame(await asked, [70, Number(ref), 'yes'])
      client.send([ref])
      t.match(await ask(addressOf(client), 20), 'The client did not answer: 20 ms have passed')
      await client.next()
      const cut = ask(addressOf(client))
      await client.next()
      client.socket.terminate()
      for (const late of [cut, ask(addressOf(client))]) {
        t.equal(await late, 'The client did not answer: its connection has ended')
      }
    }
  })

  await t.test('presence is the same on all nodes, and changes are reported', async (t) => {
    const [one, two] = await startTwo(t, createEngine)
    const [a, b] = [await one.join('r'), await two.join('r')]
    a.send('track ann {"age":1}')
    t.equal(await b.next(), '+ann={"age":1}')
    const receivedByTracker = [await a.next(), await a.next()].sort()
    t.strictSame(receivedByTracker, ['+ann={"age":1}', 'did track ann {"age":1}'])
    t.strictSame(two.app.websock.presence('r'), [
      { key: 'ann', meta: { age: 1 }, address: addressOf(a) }
    ])
    one.app.websock.track('r', 'node', 'one')
    t.equal(await b.next(), '+node="one"')
    t.equal(await a.next(), '+node="one"')
    a.send('track ann {"age":2}')
    t.strictSame([await b.next(), await b.next()], ['-ann', '+ann={"age":2}'])
    const late = await startNode(t, await createEngine())
    await ready(late)
    t.equal(late.app.websock.presence('r').length, 2, 'a node that is ready knows who is there')
    a.close()
    t.equal(await b.next(), '-ann')
    // Without its ticks, the second node never removes a node for being silent.
    t.capture(findInternals(two.app)!.topics.presenceTracker, 'tick')
    await one.app.close()
    t.equal(await b.next(), '-node', 'the entries of a node that closes leave without a timeout')
    t.strictSame(two.app.websock.presence('r'), [])
  })
}
