// Listeners, `for await` loops, and errors in callbacks of the application.
import t, { type Test } from 'tap'
import { simulate, Simulation, type Fields } from '../helpers/client/simulation.ts'

const numbers = (count: number): number[] => [...Array(count).keys()]

/** Collects the messages of uncaught errors until the test ends. */
function catchUncaught (t: Test): string[] {
  const messages: string[] = []
  process.setUncaughtExceptionCaptureCallback((error) => {
    messages.push((error as Error).message)
  })
  t.teardown(() => process.setUncaughtExceptionCaptureCallback(null))
  return messages
}

/** Runs a `for await` loop in the background, and records the `n` of its messages and its end. */
function iterate (messages: AsyncIterable<Fields>) {
  const received: unknown[] = []
  const finished = (async () => {
    for await (const { n } of messages) received.push(n)
  })()
  return { received, finished }
}

void t.test('calls a listener with the messages of its event, until it is removed', async (t) => {
  const { client, socket } = await simulate(t)
  const received: unknown[] = []
  const off = client.on('said', ({ n }) => received.push(n))
  socket.push({ event: 'said', n: 1 })
  socket.push({ event: 'other', n: 2 })
  off()
  socket.push({ event: 'said', n: 3 })
  t.strictSame(received, [1])
})

void t.test('treats a listener that is added twice as two listeners', async (t) => {
  const { client, socket } = await simulate(t)
  let calls = 0
  const listener = (): void => { calls++ }
  const off = client.on('said', listener)
  client.on('said', listener)
  socket.push({ event: 'said' })
  off()
  socket.push({ event: 'said' })
  t.equal(calls, 3)
})

void t.test('passes the errors of callbacks to onError, and calls the others', async (t) => {
  const errors: string[] = []
  const fail = (message: string) => (): never => { throw new Error(message) }
  const sim = await simulate(t, {
    onError: (error) => errors.push((error as Error).message),
    onOpen: fail('onOpen'),
    scope: () => 'same',
    onMessage: fail('onMessage')
  })
  const received: unknown[] = []
  sim.client.subscribe(fail('subscriber'))()
  sim.client.on('said', fail('listener'))
  sim.client.on('said', () => Promise.reject(new Error('async listener')))
  sim.client.on('said', ({ n }) => received.push(n))
  sim.socket.push({ event: 'said', n: 1 })
  await sim.settle()

  t.strictSame(errors, ['onOpen', 'subscriber', 'onMessage', 'listener', 'async listener'])
  t.strictSame(received, [1])
})

void t.test('turns an error of onError into an unhandled rejection', async (t) => {
  const uncaught = catchUncaught(t)
  const sim = new Simulation(t, {
    onOpen () { throw new Error('onOpen') },
    scope: () => 'same',
    onError () { throw new Error('onError') }
  })
  await sim.settle()
  t.strictSame(uncaught, ['onError'])
})

void t.test('reports a ref or position that is not convertible to a string', async (t) => {
  const errors: unknown[] = []
  const sim = await simulate(t, { onError: (error) => errors.push(error) })
  sim.socket.push({ ref: { toString: 1 } })
  sim.socket.push({ position: { toString: 1 } })
  await sim.settle()
  t.match(errors, [{ code: 'undecodable' }, { code: 'undecodable' }])
})

void t.test('a loop gets all messages across reconnects, and ends with the client', async (t) => {
  const sim = await simulate(t)
  // Vue wraps the client in a proxy.
  const { received, finished } = iterate(new Proxy(sim.client, {}))
  sim.socket.push({ n: 0 })
  await sim.reconnect()
  sim.socket.push({ n: 1 })
  sim.socket.push({ n: 2 })
  sim.client.close()
  await finished
  t.strictSame(received, [0, 1, 2])
})

void t.test('breaking out of one loop does not affect another', async (t) => {
  const { client, socket } = await simulate(t)
  const { received, finished } = iterate(client)
  const iterator = client[Symbol.asyncIterator]()
  const first = iterator.next()
  socket.push({ n: 0 })
  await first
  await iterator.return?.()
  socket.push({ n: 1 })
  client.close()
  await finished
  t.strictSame(received, [0, 1])
})

void t.test('a loop over a closed client ends immediately', async (t) => {
  const { client } = await simulate(t)
  client.close()
  t.equal((await client[Symbol.asyncIterator]().next()).done, true)
})

// Each message has 7 bytes.
for (const iteration of [{ maxMessages: 5 }, { maxBytes: 35 }]) {
  void t.test(`a loop throws after its buffer of ${JSON.stringify(iteration)}`, async (t) => {
    const { client, socket } = await simulate(t, { iteration })
    const { received, finished } = iterate(client)
    for (const n of numbers(9)) socket.push({ n })
    await t.rejects(finished, { name: 'ClientError', code: 'overflow', message: /iteration\.max/ })
    t.strictSame(received, numbers(5))
  })
}

void t.test('a loop that keeps up gets messages above iteration.maxBytes', async (t) => {
  const sim = await simulate(t, { iteration: { maxBytes: 1 } })
  const { received } = iterate(sim.client)
  for (const n of numbers(3)) {
    sim.socket.push({ n })
    await sim.settle()
  }
  t.strictSame(received, numbers(3))
})
