// Runs the limits that the manual states in one sentence, and their remedies.
import { once } from 'node:events'
import type { Socket } from 'node:net'
import t from 'tap'
import { WebSocket } from 'ws'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { exactTest, test } from '../../helpers/frozen-clock.ts'
import { openTab, procedure, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { startRoute, startServer, startUntyped } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

for (const way of ['post', 'publish', 'broadcast', 'stop']) {
  void t.test(`the last message of an HTTP route, sent with ${way}, arrives`, async (t) => {
    const { url, http } = await startServer(t, (app) => {
      app.get('/', {
        websocketHandler: {
          init: (_args, ws) => { ws.subscribe('room') },
          handleInfo: (_info, _state, ws) => ws.stop('normal', 4001, 'bye')
        }
      })
      app.post('/kick', async () => {
        const { ref } = [...app.websock.connections][0]!
        if (way === 'publish') app.websock.publish('room', 'bye')
        else if (way === 'broadcast') app.websock.broadcast('room', 'bye')
        else ref.post('bye')
        if (way !== 'stop') ref.close(4001)
        return ''
      })
    })
    const client = await connect(t, url('/'))
    const received: string[] = []
    client.socket.on('message', (data) => received.push(String(data)))
    await fetch(http('/kick'), { method: 'POST' })
    t.equal((await client.closed).code, 4001)
    t.strictSame(received, ['bye'])
  })
}

for (const ending of ['the client leaves', 'the upgrade times out']) {
  test(`onResponse runs, but not terminate, if ${ending} during a hook`, async (t, clock) => {
    const events: string[] = []
    const lookup = gate()
    let socket: Socket | undefined
    const { url } = await startServer(t, (app) => {
      app.addHook('onRequest', async ({ raw }) => {
        events.push('onRequest')
        socket = raw.socket
        await lookup.opened
      })
      app.addHook('onResponse', async () => { events.push('onResponse') })
      app.get('/', { websocketHandler: { terminate: () => { events.push('terminate') } } })
    })
    if (ending === 'the client leaves') {
      const client = new WebSocket(url('/'))
      await until(() => events.length > 0)
      client.terminate()
      await once(client, 'error')
      await until(() => socket?.readable === false)
    } else {
      const response = refused(url('/'))
      await until(() => events.length > 0)
      await clock.advance(11_000)
      t.equal((await response).status, 503)
    }
    lookup.open()
    await until(() => socket?.closed === true)
    await turns()
    t.strictSame(events, ['onRequest', 'onResponse'])
  })
}

void t.test('a tuple accepts a plain copy of a class instance, but not the instance', async (t) => {
  class Row { status = 'accepted' }
  const row = { type: 'object', properties: { status: { type: 'string' } } }
  const send = { type: 'array', items: [row], minItems: 1, additionalItems: false }
  const { url, logs } = await startUntyped(t, {
    schema: { websocket: { send } },
    websocketHandler: {
      handleIn ({ data }, _state, ws) {
        const tuple = [data === 'copy' ? { ...new Row() } : new Row()]
        return ws.push([tuple])
      }
    }
  })
  const client = await connect(t, url('/'))
  t.equal(await client.ask('copy'), '[{"status":"accepted"}]')
  client.socket.send('instance')
  t.equal((await client.closed).code, 1011)
  t.match(JSON.stringify(logs), /does not match schema definition/)
})

void t.test('a connection that only tracks gets no handleGap', async (t) => {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const { app, url } = await startRoute(t, {
    init ({ request }, ws) {
      ws.track('room', ws.id)
      if (request.url.endsWith('subscribe')) ws.subscribe('room')
    },
    handleIn: (message, _state, ws) => ws.push(message),
    handleGap: (_gap, _state, ws) => ws.push('gap')
  }, {}, { websock: { engine } })
  const tracker = await connect(t, url('/'))
  const subscriber = await connect(t, url('/?subscribe'))
  await until(() => app.websock.ready())
  network.goDown(engine)
  network.goUp(engine)
  t.equal(await subscriber.next(), 'gap')
  t.equal(await tracker.ask('hello'), 'hello')
})

exactTest('a shutdown aborts a query one second before terminateTimeoutMs', async (t, clock) => {
  const started = gate()
  let signal: AbortSignal | undefined
  const slow = procedure.query({
    async handler (_input, call) {
      signal = call.signal
      started.open()
      await once(signal, 'abort')
      signal.throwIfAborted()
    }
  })
  const server = await serveProcedures(t, { slow }, { terminateTimeoutMs: 9000 })
  const failure = t.rejects(openTab(t, server).api.slow(), { code: 'lost' })
  await started.opened
  const draining = server.app.websock.drain()
  await turns()
  await clock.advance(7900)
  t.equal(signal?.aborted, false)
  await clock.advance(200)
  t.equal(signal?.aborted, true)
  await Promise.all([draining, failure])
})

void t.test('the example of ws.drained sends nothing after its task is cancelled', async (t) => {
  const [nextLine, ended] = [gate(), gate()]
  async function * readLines () {
    try {
      yield 'first'
      await nextLine.opened
      yield 'second'
    } finally {
      ended.open()
    }
  }
  let task: { cancel (): void }
  const { url, logs } = await startRoute(t, {
    init: (_args, ws) => runBlock('reference/server-api', 'await ws.drained()', {
      lines: readLines(),
      ws: {
        run: (work: () => Promise<void>) => { task = ws.run(work) },
        send: ({ text }: { text: string }) => ws.send(text),
        drained: ws.drained
      }
    }),
    async handleIn (_message, _state, ws) {
      task.cancel()
      nextLine.open()
      await ended.opened
      return ws.push('cancelled')
    }
  })
  const client = await connect(t, url('/'))
  t.equal(await client.next(), 'first')
  t.equal(await client.ask('cancel'), 'cancelled')
  t.strictSame(logs, [])
})
