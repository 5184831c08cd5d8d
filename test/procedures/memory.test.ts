import t from 'tap'
import { typed } from '../../src/index.ts'
import { KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { aborted, procedure, start } from '../helpers/procedures/server.ts'
import { gate, until } from '../helpers/until.ts'

void t.test('calls do not retain an oversized `since`', async (t) => {
  const watch = procedure.join({ handler () {} })
  const wait = procedure.query({ handler: (_input, { signal }) => aborted(signal) })
  const { peer } = await start(t, { watch, wait })
  const since = 'x'.repeat(256 * KIB)
  const bytes = await retainedBy(async () => {
    for (let index = 0; index < 40; index++) {
      peer.send({ $call: 'watch', kind: 'join', ref: `join ${index}`, since })
      peer.send({ $call: 'wait', ref: `query ${index}`, since })
    }
    t.equal((await peer.rest()).length, 40)
  })
  t.ok(bytes < 4 * MIB, `${bytes} bytes`)
})

void t.test('acknowledgements retain nothing, even while the mailbox is busy', async (t) => {
  const count = 20_000
  const proceed = gate()
  const block = procedure.mutation({ handler: () => proceed.opened })
  const feed = procedure.stream({
    async * handler (_input, { signal }) {
      for (let index = 0; index < count; index++) yield 0
      await aborted(signal)
    }
  })
  const { peer, websock } = await start(t, { block, feed })
  peer.stream('feed', 1)
  peer.call('block', 2)
  await until(() => peer.client.received.length === count)
  const bytes = await retainedBy(async () => {
    // Every other one repeats the count, and so is invalid.
    for (let index = 1; index <= count; index++) peer.send({ $ack: 1, count: index >> 1 })
    await until(() => websock.stats().routes['/']?.messagesReceived === count + 2)
  })
  t.ok(bytes < 2 * MIB, `${bytes} bytes`)
  proceed.open()
})

void t.test('$dates names a key once, however many dates it contains', async (t) => {
  const key = 'k'.repeat(10 * KIB)
  const dates = procedure.query({
    input: typed(),
    handler: (name) => ({ [name]: Array.from({ length: 1000 }, () => new Date(0)) })
  })
  const { peer } = await start(t, { dates })
  const reply = await peer.ask('dates', key)
  t.equal(Object.keys(reply.$dates.result[key]).length, 1000)
  t.equal(JSON.stringify(reply).split(key).length - 1, 2, 'in the result, and in $dates')
})
