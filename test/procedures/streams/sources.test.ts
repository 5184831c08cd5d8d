import { EventEmitter, on } from 'node:events'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { createCaller } from '../../../src/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { aborted, messagesOf, procedure, start } from '../../helpers/procedures/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

interface Source {
  readonly messages: AsyncIterable<unknown>
  isClosed (): boolean
}

/** Sources that produce nothing. */
const QUIET: Record<string, () => Source> = {
  'the iterator of an emitter' () {
    const emitter = new EventEmitter()
    return { messages: on(emitter, 'item'), isClosed: () => emitter.listenerCount('item') === 0 }
  },
  'a Node.js stream' () {
    const messages = new PassThrough()
    return { messages, isClosed: () => messages.destroyed }
  },
  'a web stream' () {
    let isCancelled = false
    const messages = new ReadableStream({ cancel () { isCancelled = true } })
    return { messages, isClosed: () => isCancelled && !messages.locked }
  }
}

function openGenerator (): Source {
  let isClosed = false
  async function * read (): AsyncGenerator<number> {
    try {
      yield 1
    } finally {
      isClosed = true
    }
  }
  return { messages: read(), isClosed: () => isClosed }
}

/** Like the response of an LLM's SDK: it is open already, and only its generator closes it. */
function openResponse (): Source {
  const { messages, isClosed } = openGenerator()
  return { messages: { [Symbol.asyncIterator]: () => messages[Symbol.asyncIterator]() }, isClosed }
}

/** Serves one stream, both on a socket and through a caller. */
async function startFeed (t: Test, handler: (call: any) => unknown) {
  const seen = { isStarted: false, cleanups: 0 }
  const feed = procedure.stream({
    handler (_input, call) {
      seen.isStarted = true
      call.defer(() => seen.cleanups++)
      return handler(call)
    }
  })
  const started = await start(t, { feed })
  const caller: any = createCaller({ feed }, { server: started.server.app } as never)
  return { ...started, caller, seen }
}

type Feed = Awaited<ReturnType<typeof startFeed>>

/** Each starts the stream, and returns a function that cancels it and resolves with its outcome. */
const READERS: Record<string, [(feed: Feed) => () => Promise<unknown>, outcome: unknown]> = {
  'a client': [({ peer }) => {
    peer.stream('feed', 1)
    return () => {
      peer.leave(1)
      return peer.rest()
    }
  }, ['1 499']],
  "a caller's signal": [({ caller }) => {
    const controller = new AbortController()
    const next = caller.feed(undefined, { signal: controller.signal }).next()
    return () => {
      controller.abort()
      return next.catch((error: Error) => error.name)
    }
  }, 'AbortError'],
  "a caller's return": [({ caller }) => {
    const messages = caller.feed()
    const next = messages.next()
    return async () => (await Promise.all([next, messages.return()])).map(({ done }) => done)
  }, [true, true]],
  // `Readable.from` calls it when a `pipeline` loses its destination.
  "a caller's throw": [({ caller }) => {
    const messages = caller.feed()
    const next = messages.next()
    return async () => {
      const thrown = messages.throw(new Error('gone')).catch((error: Error) => error.message)
      return [(await next).done, await thrown]
    }
  }, [true, 'gone']]
}

for (const [reader, [begin, outcome]] of Object.entries(READERS)) {
  for (const [name, open] of Object.entries(QUIET)) {
    void t.test(`${reader} closes ${name} that is quiet`, async (t) => {
      const source = open()
      const feed = await startFeed(t, () => source.messages)
      const cancel = begin(feed)
      await until(() => feed.seen.isStarted)
      await turns()
      t.strictSame(await cancel(), outcome)
      t.strictSame([source.isClosed(), feed.seen.cleanups, feed.logs], [true, 1, []])
    })
  }

  for (const [name, open] of Object.entries({ ...QUIET, 'a response': openResponse })) {
    void t.test(`${reader} closes ${name} that the handler returns too late`, async (t) => {
      const source = open()
      const feed = await startFeed(t, ({ signal }) => aborted(signal).then(() => source.messages))
      const cancel = begin(feed)
      await until(() => feed.seen.isStarted)
      t.strictSame(await cancel(), outcome)
      t.strictSame([source.isClosed(), feed.seen.cleanups, feed.logs], [true, 1, []])
    })
  }
}

void t.test('a generator is not started for a client that has left', async (t) => {
  const jobs = [1, 2]
  async function * takeJobs (): AsyncGenerator<unknown> {
    while (jobs.length > 0) yield jobs.shift()
  }
  const { peer, seen } = await startFeed(t, ({ signal }) => aborted(signal).then(takeJobs))
  peer.stream('feed', 1)
  await until(() => seen.isStarted)
  peer.leave(1)
  await until(() => seen.cleanups === 1)
  t.strictSame(jobs, [1, 2])
})

for (const isAsync of [true, false]) {
  const kind = isAsync ? 'an async' : 'a synchronous'
  void t.test(`an early return of a caller starts no generator of ${kind} handler`, async (t) => {
    let hasStarted = false
    async function * work (): AsyncGenerator<number> {
      hasStarted = true
      yield 1
    }
    const { caller, seen } = await startFeed(t, () => isAsync ? turns().then(work) : work())
    const reader = caller.feed()
    await Promise.all([reader.next(), reader.return()])
    t.strictSame([hasStarted, seen.cleanups], [false, 1])
  })
}

void t.test('a Node.js stream with an iterator of its own outlives a reader', async (t) => {
  const hub = new PassThrough({ objectMode: true })
  Object.assign(hub, { [Symbol.asyncIterator]: () => on(hub, 'data') })
  const { peer } = await startFeed(t, () => hub)
  for (const ref of [1, 2]) peer.stream('feed', ref)
  await until(() => hub.listenerCount('data') === 2)
  peer.leave(1)
  t.strictSame(await peer.rest(), ['1 499'])
  hub.write('a')
  t.strictSame(await peer.next(), { $to: 2, $message: ['a'] })
})

void t.test('a caller does not close an iterator that has failed', async (t) => {
  let returns = 0
  const iterator = { next: () => Promise.reject(new Error('broken')), return: () => returns++ }
  const { caller } = await startFeed(t, () => ({ [Symbol.asyncIterator]: () => iterator }))
  await t.rejects(caller.feed().next(), { message: 'broken' })
  t.equal(returns, 0)
})

void t.test('a web stream is sent, and unlocked at its end', async (t) => {
  const messages = new Blob(['a']).stream().pipeThrough(new TextDecoderStream())
  const { peer } = await startFeed(t, () => messages)
  peer.stream('feed', 1)
  t.strictSame(await peer.take(2), [{ $to: 1, $message: 'a' }, { $reply: 1 }])
  t.equal(messages.locked, false)
})

void t.test("a caller's signal stops a stream that nobody reads any more", async (t) => {
  const source = openGenerator()
  const { caller, seen } = await startFeed(t, () => source.messages)
  const controller = new AbortController()
  const messages = caller.feed(undefined, { signal: controller.signal })
  await messages.next()
  controller.abort(new Error('stop'))
  await until(() => seen.cleanups === 1)
  t.equal(source.isClosed(), true)
  await t.rejects(messages.next(), { message: 'stop' })
})

void t.test('a generator that returns after the abort ends the loop of a caller', async (t) => {
  const { caller } = await startFeed(t, async function * ({ signal }) {
    await aborted(signal)
    await turns()
    yield * []
  })
  const controller = new AbortController()
  const next = caller.feed(undefined, { signal: controller.signal }).next()
  await turns()
  controller.abort()
  t.strictSame(await next, { done: true, value: undefined })
})

void t.test("an error of a generator's `finally` rejects the `return` of a caller", async (t) => {
  const { caller, seen } = await startFeed(t, async function * () {
    try {
      yield 1
    } finally {
      await Promise.reject(new Error('bug'))
    }
  })
  const messages = caller.feed()
  await messages.next()
  await t.rejects(messages.return(), { message: 'bug' })
  t.equal(seen.cleanups, 1)
})

test('a caller abandons a generator that ignores its signal', async (t, clock) => {
  const { caller, seen, logs } = await startFeed(t, async function * () {
    yield await gate().opened
  })
  const controller = new AbortController()
  const next = caller.feed(undefined, { signal: controller.signal }).next()
  await turns()
  controller.abort(new Error('stop'))
  await clock.advance(4_900)
  t.equal(seen.cleanups, 0)
  await Promise.all([t.rejects(next, { message: 'stop' }), clock.advance(200)])
  t.equal(seen.cleanups, 1)
  t.match(messagesOf(logs), [/a stream has not stopped/])
})
