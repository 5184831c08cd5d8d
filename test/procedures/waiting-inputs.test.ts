import t from 'tap'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { aborted, procedure, start } from './server.ts'

/** Two calls with this input fit into `maxMailboxBytes`, and three do not. */
const INPUT = 'x'.repeat(4000)

/** Occupies the only slot for queries with the call `first`. A test finishes calls by their ref. */
async function startBusy (t: Teardown, extraOptions: object = {}) {
  const running = new Map<string, () => void>()
  const get = procedure.query({
    input: { type: 'string' },
    handler (_input, { ref, signal }) {
      const { opened, open } = gate()
      running.set(ref, open)
      return Promise.race([opened, aborted(signal)])
    }
  })
  const feed = procedure.stream({
    async * handler (_input, { signal }) { yield await aborted(signal) }
  })
  const options = { maxConcurrentCalls: 1, maxMailboxBytes: 10_000, ...extraOptions }
  const { peer } = await start(t, { get, feed }, { options })
  peer.call('get', 'first', INPUT)
  return { peer, running }
}

void t.test('maxMailboxBytes limits the inputs of waiting calls, with 429', async (t) => {
  const { peer, running } = await startBusy(t)
  for (const ref of 'abc') peer.call('get', ref, INPUT)
  t.match(await peer.next(), {
    $reply: 'c',
    error: { statusCode: 429, code: 'FST_WEBSOCK_TOO_MANY_CALLS', message: /maxMailboxBytes/ }
  })

  peer.leave('b')
  for (const ref of 'de') peer.call('get', ref, INPUT)
  t.strictSame(await peer.rest(), ['b 499', 'e 429'], 'a cancelled call makes room for one')

  running.get('first')?.()
  await until(() => running.has('a'))
  for (const ref of 'fg') peer.call('get', ref, INPUT)
  t.strictSame(await peer.rest(), ['first ok', 'g 429'], 'a started call makes room for one')
})

void t.test('one call may wait whatever its size', async (t) => {
  const { peer, running } = await startBusy(t)
  peer.call('get', 'large', INPUT.repeat(5))
  peer.call('get', 'small', 'x')
  t.strictSame(await peer.rest(), ['small 429'])
  running.get('first')?.()
  await until(() => running.has('large'))
})

void t.test('waiting streams and waiting queries share the limit', async (t) => {
  const { peer } = await startBusy(t)
  for (const ref of 'ab') peer.call('get', ref, INPUT)
  for (const ref of [1, 2]) peer.send({ $call: 'feed', kind: 'stream', ref, input: INPUT })
  t.strictSame(await peer.rest(), ['2 429'])
})

void t.test('each call of a batch counts with its own input', async (t) => {
  const decodeAll = (text: string): unknown[] => [JSON.parse(text)].flat()
  const codec = { opcode: 'text', encode: JSON.stringify, decodeAll }
  const { peer } = await startBusy(t, { codec })
  peer.send([...'abc'].map((ref) => ({ $call: 'get', ref, input: INPUT })))
  t.strictSame(await peer.rest(), ['c 429'])
})
