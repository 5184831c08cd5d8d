import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { connect, connectAndSend, type Client, type Data } from '../../helpers/client.ts'
import { startRoute, startUntyped, type Handler, type Teardown } from '../../helpers/server.ts'

/** Connects a client that is subscribed to `room`, and triggers `handleIn` once. */
async function trigger (t: Teardown, handleIn: NonNullable<Handler['handleIn']>): Promise<Client> {
  const server = await startRoute(t, { init: (_args, ws) => { ws.subscribe('room') }, handleIn })
  return connectAndSend(t, server.url('/'), 'go')
}

async function receive (client: Client, count: number): Promise<Data[]> {
  const messages: Data[] = []
  while (messages.length < count) messages.push(await client.next())
  return messages
}

void t.test('messages that a task sends immediately follow the result', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.send('callback')
    ws.run(() => {
      ws.send('task')
      ws.server.websock.broadcast('room', 'broadcast')
      ws.run(() => { ws.send('nested task') })
    })
    return ws.push('result')
  })
  t.strictSame(await receive(client, 5), ['callback', 'result', 'task', 'broadcast', 'nested task'])
})

void t.test('they also follow the result of an async callback that awaits nothing', async (t) => {
  const client = await trigger(t, async (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    return ws.push('result')
  })
  t.strictSame(await receive(client, 2), ['result', 'task'])
})

void t.test('they do not wait for a callback that awaits', async (t) => {
  const client = await trigger(t, async (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    await nextTurn()
    return ws.push('result')
  })
  t.strictSame(await receive(client, 2), ['task', 'result'])
})

void t.test('ws.send calls from tasks and their callback arrive in call order', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => { ws.send('first task') })
    ws.send('callback')
    ws.run(() => { ws.send('second task') })
    return ws.push('result')
  })
  t.strictSame(await receive(client, 4), ['first task', 'callback', 'result', 'second task'])
})

void t.test('a broadcast from the callback does not flush its task\'s messages', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    ws.server.websock.broadcast('room', 'broadcast')
    return ws.push('result')
  })
  t.strictSame(await receive(client, 3), ['broadcast', 'result', 'task'])
})

void t.test('it follows them if the callback goes on to await', async (t) => {
  const client = await trigger(t, async (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    ws.server.websock.broadcast('room', 'broadcast')
    await nextTurn()
    return ws.push('result')
  })
  t.strictSame(await receive(client, 3), ['task', 'broadcast', 'result'])
})

void t.test('it does not overtake a broadcast from the task', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => { ws.server.websock.broadcast('room', 'first') })
    ws.server.websock.broadcast('room', 'second')
    return ws.push('result')
  })
  t.strictSame(await receive(client, 3), ['result', 'first', 'second'])
})

void t.test('a question from the callback does not flush its task\'s messages', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => {
        ws.run(() => { ws.send('task') })
        const answer: Promise<unknown> = ws.ask({ text: 'question' })
        ws.run(() => answer)
        return ws.push('result')
      }
    }
  })
  const client = await connectAndSend(t, server.url('/'), {})
  t.match(await client.nextJson(), { text: 'question' })
  t.strictSame([await client.nextJson(), await client.nextJson()], ['result', 'task'])
})

void t.test('a request that a task sends immediately follows the result', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => {
        ws.run(async () => { ws.send(await ws.ask({ text: 'request' })) })
        return ws.push('result')
      }
    }
  })
  const client = await connectAndSend(t, server.url('/'), {})
  t.equal(await client.nextJson(), 'result')
  const { ref } = await client.nextJson<{ ref: string }>()
  t.strictSame(await client.askJson({ ref, text: 'response' }), { text: 'response' })
})

void t.test('a task\'s messages are sent between a stop result and the close frame', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    return ws.stop('normal', 4001, 'result')
  })
  t.equal((await client.closed).code, 4001)
  t.strictSame(client.received, ['result', 'task'])
})

void t.test('a task\'s messages are sent before its ws.close', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => {
      ws.send('task')
      ws.close(4000)
    })
    return ws.push('result')
  })
  t.equal((await client.closed).code, 4000)
  t.strictSame(client.received, ['task'])
})

void t.test('a task\'s messages are sent even if the callback throws', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => { ws.send('task') })
    throw new Error('on purpose')
  })
  t.equal((await client.closed).code, 1011)
  t.strictSame(client.received, ['task'])
})

void t.test('a task may reuse its buffer as soon as ws.send has returned', async (t) => {
  const client = await trigger(t, (_message, _state, ws) => {
    ws.run(() => {
      const buffer = Buffer.alloc(1)
      for (const byte of [1, 2, 3]) ws.send(buffer.fill(byte))
      buffer.fill(0)
    })
  })
  t.strictSame(await receive(client, 3), [Buffer.of(1), Buffer.of(2), Buffer.of(3)])
})

void t.test('an array of messages survives a codec that reuses its output buffer', async (t) => {
  const output = Buffer.alloc(1)
  const codec = { encode: (byte: unknown) => output.fill(Number(byte)), decode: () => 0 }
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketOptions: { codec },
    websocketHandler: {
      handleIn: (_message, _state, ws) => {
        ws.send([1, 2])
        ws.run(() => { ws.send([5, 6]) })
        return ws.push([3, 4])
      }
    }
  })
  const client = await connectAndSend(t, server.url('/'), Buffer.of(0))
  t.strictSame(await receive(client, 6), [1, 2, 3, 4, 5, 6].map((byte) => Buffer.of(byte)))
})

/**
 * Runs a callback that starts a task which sends immediately, broadcasts to its own topic, and ends
 * with `finish`. Returns the next `count` messages.
 */
async function triggerWithBroadcast (
  t: Teardown, count: number, finish: (ws: any) => any
): Promise<unknown[]> {
  const server = await startRoute(t, {
    init (_args, ws) { ws.subscribe('room') },
    handleIn (_message, _state, ws) {
      ws.run(() => { ws.send('task') })
      ws.server.websock.broadcast('room', 'broadcast')
      return finish(ws)
    }
  })
  const client = await connect(t, server.url('/'))
  client.send('start')
  const received: unknown[] = []
  while (received.length < count) received.push(await client.next())
  return received
}

void t.test('the broadcast arrives although the callback then unsubscribes', async (t) => {
  const received = await triggerWithBroadcast(t, 2, (ws) => { ws.unsubscribe('room') })
  t.strictSame(received, ['task', 'broadcast'])
})

void t.test('without a result, the messages arrive in call order', async (t) => {
  t.strictSame(await triggerWithBroadcast(t, 2, () => {}), ['task', 'broadcast'])
  t.strictSame(await triggerWithBroadcast(t, 2, (ws) => ws.stop()), ['task', 'broadcast'])
})

void t.test('the broadcast precedes a result, and the task follows it', async (t) => {
  const received = await triggerWithBroadcast(t, 3, (ws) => ws.push('result'))
  t.strictSame(received, ['broadcast', 'result', 'task'])
})
