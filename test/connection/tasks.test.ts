import { once } from 'node:events'
import { setImmediate as nextTurn, setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { topic, type WebsocketContext } from '../../src/index.ts'
import { connect, connectAndSend, endAfter } from '../helpers/client.ts'
import { startEndings } from '../helpers/endings.ts'
import { openRaw, text, wire } from '../helpers/raw.ts'
import { startRoute, startServer } from '../helpers/server.ts'
import { gate, until, watchProcess } from '../helpers/until.ts'

void t.test('a task runs concurrently, and is aborted before terminate', async (t) => {
  const events: string[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => {
      ws.run(async (signal) => {
        events.push('task')
        await once(signal, 'abort')
        await nextTurn()
        events.push('task ends')
        throw signal.reason
      })
      return ws.push('ready')
    },
    handleIn: (_message, _state, ws) => ws.push('pong'),
    terminate: ({ type }) => { events.push(type) }
  })
  const client = await connect(t, server.url('/'))
  await client.next()
  t.equal(await client.ask('ping'), 'pong', 'messages are handled while the task runs')
  client.socket.close(1000)
  await until(() => events.length === 3)
  t.strictSame(events, ['task', 'task ends', 'remote'])
  t.strictSame(server.logs, [], 'the abort of a task is not logged as a failure')
})

void t.test('a task that throws or rejects closes the connection with 1011', async (t) => {
  const server = await startEndings(t, {
    handleIn (data, ws) {
      const fail = (): never => { throw new Error(data) }
      ws.run(data === 'at once' ? fail : () => nextTurn().then(fail))
    }
  })
  for (const word of ['at once', 'later']) {
    t.equal((await endAfter(t, server.url('/'), word)).code, 1011)
  }
  await server.until('ends', 2)
  t.match(server.ends, [{ reason: { type: 'error' } }, { reason: { type: 'error' } }])
  const lines = server.logs.map(({ callback, err }) => [callback, err?.message])
  t.strictSame(lines, [['ws.run', 'at once'], ['ws.run', 'later']])
})

/** Rejects with an error of its own when the signal is aborted, as many libraries do. */
async function abortableCall (signal: AbortSignal): Promise<void> {
  await new Promise((_resolve, reject) =>
    signal.addEventListener('abort', () => reject(new TypeError('Request was aborted.'))))
}

void t.test('errors of a cancelled task are ignored', async (t) => {
  const warnings = watchProcess(t, 'warning')
  let ended = 0
  const server = await startRoute(t, {
    init: (_args, ws) => ws.push('ready', [
      ws.run((signal) => later(60_000, undefined, { signal }).finally(() => { ended++ })),
      ws.run((signal) => Promise.all(Array.from({ length: 20 }, () => abortableCall(signal))))
    ]),
    handleIn: (_message, tasks, ws) => {
      for (const task of tasks) task.cancel()
      return ws.push('cancelled')
    }
  }, { terminateTimeoutMs: 500 })
  const client = await connect(t, server.url('/'))
  await client.next()
  for (let n = 0; n < 3; n++) {
    t.equal(await client.ask('cancel'), 'cancelled', 'the connection stays open')
    await until(() => ended === 1)
  }
  await server.app.close()
  t.strictSame([server.logs, warnings], [[], []], 'nothing is logged')
})

const waitForAbort = (signal: AbortSignal): Promise<void> => later(60_000, undefined, { signal })

type Work = (signal: AbortSignal, ws: WebsocketContext<any, any, any>) => Promise<unknown>

const failAfterAbort = (error: (signal: AbortSignal) => Error): Work => async (signal) => {
  await once(signal, 'abort')
  throw error(signal)
}

/** Tasks that reject after their abort, and the messages of the errors that are logged. */
const ABORTED_TASKS: Record<string, readonly [Work, string[]]> = {
  'a failed write': [failAfterAbort(() => new Error('deadlock')), ['deadlock']],
  'a timeout of its own': [failAfterAbort(() => new DOMException('slow', 'AbortError')), ['slow']],
  'an error around the abort': [
    failAfterAbort(({ reason }) => new Error('half saved', { cause: reason })), ['half saved']
  ],
  "a library's own abort error": [abortableCall, ['Request was aborted.']],
  'that error, handled as the manual advises': [
    (signal) => abortableCall(signal).catch((error: unknown) => {
      signal.throwIfAborted()
      throw error
    }), []
  ],
  'the abort of its signal': [waitForAbort, []],
  'the abort of ws.signal': [(_signal, ws) => waitForAbort(ws.signal), []],
  'an unanswered question': [(_signal, ws) => ws.ask((ref: string) => ref), []]
}

for (const [title, [work, expected]] of Object.entries(ABORTED_TASKS)) {
  void t.test(`what a task logs after a disconnect or a shutdown: ${title}`, async (t) => {
    for (const cause of ['disconnect', 'shutdown']) {
      const server = await startEndings(t, {
        init (ws) { ws.run((signal) => work(signal, ws)) }
      }, { terminateTimeoutMs: 30_000 })
      const client = await connect(t, server.url('/'))
      await server.until('calls')
      if (cause === 'disconnect') client.socket.close(1000)
      else await server.app.close()
      await server.until('ends')
      const logged = server.logs.map(({ level, callback, err }) =>
        [level, callback, err?.message.split(':')[0]])
      t.strictSame(logged, expected.map((message) => [50, 'ws.run', message]), cause)
    }
  })
}

void t.test('the first abort of a task decides whether its error is logged', async (t) => {
  const server = await startEndings(t, {
    init (ws) {
      const start = (message: string) => ws.run(async () => {
        await once(ws.signal, 'abort')
        throw new Error(message)
      })
      start('cancelled before the close').cancel()
      const late = start('cancelled after the close')
      ws.signal.addEventListener('abort', () => late.cancel())
    }
  }, { terminateTimeoutMs: 30_000 })
  const client = await connect(t, server.url('/'))
  client.socket.close(1000)
  await server.until('ends')
  t.strictSame(server.logs.map(({ err }) => err?.message), ['cancelled after the close'])
})

void t.test('app.close() lets short tasks finish and aborts endless ones', async (t) => {
  const { opened, open: finish } = gate()
  const server = await startRoute(t, {
    init: ({ query }, ws) => {
      const { task } = query as { task: string }
      if (task === 'lives on') ws.run(waitForAbort)
      else if (task === 'by ws.signal') ws.run(() => waitForAbort(ws.signal))
      else ws.run(() => opened.then(() => { ws.send('the end') }))
      return ws.push('ready')
    }
  }, { shutdownMessages: 'drop' })
  const clients = await Promise.all(['answers', 'lives on', 'by ws.signal'].map(
    (task) => connect(t, server.url(`/?task=${task}`))
  ))
  for (const client of clients) t.equal(await client.next(), 'ready')
  const closing = server.app.close()
  for (const { closed } of clients.slice(1)) t.equal((await closed).code, 1012)
  finish()
  t.equal(await clients[0]?.next(), 'the end')
  t.equal((await clients[0]?.closed)?.code, 1012)
  await closing
  t.strictSame(server.logs, [])
})

void t.test('maxTasks limits the concurrent tasks of a connection', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => ws.ok([] as Array<{ cancel: () => void }>),
    handleIn: ({ data }, tasks, ws) => {
      if (data === 'cancel') tasks.pop()?.cancel()
      else tasks.push(ws.run(waitForAbort))
      return ws.push(String(tasks.length))
    }
  }, { maxTasks: 3 })
  const client = await connect(t, server.url('/'))
  for (const [word, count] of [['run', 1], ['run', 2], ['run', 3], ['cancel', 2], ['run', 3]]) {
    t.equal(await client.ask(word), String(count))
  }
  client.send('run')
  t.equal((await client.closed).code, 1011)
  t.match(server.logs, [{ err: { code: 'FST_WEBSOCK_LIMIT_REACHED', message: /maxTasks/ } }])
})

void t.test('with `taskOverflow: \'wait\'` messages wait for a free task slot', async (t) => {
  const gates = Array.from({ length: 7 }, gate)
  let running = 0
  const started: number[] = []
  const server = await startRoute(t, {
    // It lasts as long as the connection, so nobody waits for its end.
    init: (_args, ws) => { ws.run(waitForAbort) },
    handleIn: ({ data }, _state, ws) => {
      // The running callback may start more than `maxTasks`.
      for (const id of [Number(data), Number(data) + 1]) {
        ws.run(async () => {
          started.push(id)
          running++
          await gates[id]?.opened
          running--
          ws.send(String(id))
        })
      }
    }
  }, { maxTasks: 1, taskOverflow: 'wait' })
  const client = await connect(t, server.url('/'))
  for (const id of [0, 2, 4]) client.send(String(id))
  for (const id of [1, 0, 3, 2, 5, 4]) {
    await until(() => running === (id % 2) + 1)
    t.equal(started.length, id - (id % 2) + 2)
    gates[id]?.open()
    t.equal(await client.next(), String(id))
  }
  for (const id of [6, 8]) client.send(String(id))
  client.close()
  await client.closed
  gates[6]?.open()
  await until(() => started.length === 10, 'the message before the close is handled, too')
  t.strictSame(server.logs, [])
})

const kept = (name: string) => topic<{ Message: string }>(name, { keep: { messages: 1, ms: 1 } })

const TOPIC_KINDS = {
  subscriptions: {
    join: (ws: any, name: string) => ws.subscribe(name),
    leave: (ws: any, name: string) => ws.unsubscribe(name)
  },
  'followed topics': {
    join: (ws: any, name: string) => ws.follow(kept(name)),
    leave: (ws: any, name: string) => ws.unsubscribe(kept(name))
  }
}

for (const [kind, { join, leave }] of Object.entries(TOPIC_KINDS)) {
  void t.test(`maxSubscriptions limits the ${kind} of each connection`, async (t) => {
    const server = await startServer(t, (app) => app.get('/', {
      schema: { websocket: { send: Type.String() } },
      websocketOptions: { maxSubscriptions: 2 },
      websocketHandler: {
        init (_args, ws) {
          // Neither a repeated topic nor one that was left counts.
          for (const name of ['a', 'b', 'b']) join(ws, name)
          leave(ws, 'a')
          join(ws, 'c')
          return ws.push('at the limit')
        },
        handleIn: (_message, _state, ws) => { join(ws, 'd') }
      }
    }))
    const [greedy, other] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
    for (const client of [greedy, other]) t.equal(await client.nextJson(), 'at the limit')
    greedy.send('one more')
    t.equal((await greedy.closed).code, 1011)
    const err = { code: 'FST_WEBSOCK_LIMIT_REACHED', message: /maxSubscriptions/ }
    t.match(server.logs, [{ err }])
  })
}

void t.test('a task may send after a FIN until terminateTimeoutMs expires', async (t) => {
  const server = await startEndings(t, {
    handleIn (_data, ws) {
      // After half of the timeout, which is when the server stops sending to slow readers.
      ws.run(() => later(400).then(() => { ws.send('answer'); return gate().opened }))
    }
  }, { maxTasks: 1, taskOverflow: 'wait', terminateTimeoutMs: 600, closeTimeoutMs: 5000 })
  const client = (await openRaw(t, server.port)).write(text('go'))
  client.socket.end()
  await client.ended
  t.strictSame(wire(client), ['text answer'])
  t.equal(server.ends.length, 1, 'terminate is called')
  t.match(server.logs, [{ callback: 'a task of ws.run', err: { message: /ws\.signal/ } }])
})

void t.test('a broadcast after a large task message is not lost', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('room') },
    handleIn (_message, _state, ws) {
      ws.run(() => {
        ws.send('x'.repeat(2000))
        ws.server.websock.broadcast('room', 'behind it')
      })
    }
  }, { slowPeer: 'wait', maxBufferedBytes: 1000 })
  const client = await connectAndSend(t, server.url('/'), 'go')
  t.strictSame([String(await client.next()).length, await client.next()], [2000, 'behind it'])
})
