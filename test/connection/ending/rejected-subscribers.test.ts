import t, { type Test } from 'tap'
import { topic, typed, type PresenceDiff } from '../../../src/index.ts'
import { connectAndSend } from '../../helpers/client.ts'
import { procedure, start, statusError } from '../../helpers/procedures/server.ts'
import { startUntyped, type UntypedRoute } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

const history = topic('history', { keep: { messages: 10, ms: 60_000 } })
const schema = { websocket: { receive: typed(), send: typed(), answer: typed() } }

/** Connects and sends one message. Resolves with what the client has received when it closes. */
async function outcomeOf (t: Test, websocketHandler: UntypedRoute['websocketHandler']) {
  const { url } = await startUntyped(t, {
    schema, websocketHandler: { handleIn () {}, ...websocketHandler }
  })
  const client = await connectAndSend(t, url('/'), {})
  const { code } = await client.closed
  return { code, received: client.received.map((text) => JSON.parse(String(text))) }
}

/** Subscribes, and then takes so long that a member writes in the room meanwhile. */
async function subscribeAndCheck (ws: any): Promise<void> {
  ws.subscribe('room')
  await ws.follow(history, { last: 10 })
  ws.server.websock.broadcast('room', 'private')
  await ws.server.websock.broadcast(history, { text: 'private, and kept' })
  await turns()
}

const REJECTIONS: Record<string, [code: number, reject: (ws: any) => unknown]> = {
  'a stop with its own code': [4403, (ws) => ws.stop('normal', [4403, 'not a member'])],
  'a stop with 1000': [1000, (ws) => ws.stop()],
  'a stop that is not returned': [1000, (ws) => { ws.stop() }],
  'ref.close': [4403, (ws) => { ws.ref.close(4403) }],
  'a stop with an error': [1011, (ws) => ws.stop(new Error('not a member'))],
  'a stop with 1001': [1001, (ws) => ws.stop('normal', 1001)],
  'a restart': [1012, (ws) => ws.stop('restart')],
  'ws.close': [4403, (ws) => ws.close(4403)],
  'an exception': [1011, () => { throw new Error('not a member') }]
}

for (const callback of ['init', 'guard', 'handleIn']) {
  for (const [name, [code, reject]] of Object.entries(REJECTIONS)) {
    void t.test(`${name} in ${callback} drops the held broadcasts`, async (t) => {
      const outcome = await outcomeOf(t, {
        async [callback] (...args: unknown[]) {
          await subscribeAndCheck(args.at(-1))
          return reject(args.at(-1))
        }
      })
      t.strictSame(outcome, { code, received: [] })
    })
  }
}

void t.test('a task that closes delivers the output of a job', async (t) => {
  const outcome = await outcomeOf(t, {
    handleIn (_message, _state, ws) {
      ws.subscribe('job')
      ws.run(async () => {
        await turns()
        await ws.server.websock.broadcast('job', 'done')
        ws.close()
      })
    }
  })
  t.strictSame(outcome, { code: 1000, received: ['done'] })
})

const DEPARTURES: Record<string, [received: string[], leave: (ws: any) => unknown]> = {
  'ws.unsubscribe': [['public'], (ws) => ws.unsubscribe('room')],
  revoke: [['public'], (ws) => ws.server.websock.revoke('room')],
  endJoins: [['private', 'public'], (ws) => ws.server.websock.endJoins('room')],
  'endJoins and a broadcast': [['private', 'public'], async ({ server: { websock } }) => {
    await websock.endJoins('room')
    websock.broadcast('room', 'too late')
  }],
  'endJoins and revoke': [['public'], async ({ server: { websock } }) => {
    await websock.endJoins('room')
    await websock.revoke('room')
  }],
  'a new subscription': [['private', 'public'], (ws) => {
    ws.unsubscribe('room')
    ws.subscribe('room')
  }]
}

for (const [name, [received, leave]] of Object.entries(DEPARTURES)) {
  void t.test(`after ${name}, the client receives: ${received.join(', ')}`, async (t) => {
    const outcome = await outcomeOf(t, {
      async init (_args, ws) {
        for (const name of ['room', 'lobby']) ws.subscribe(name)
        await turns()
        ws.server.websock.broadcast('room', 'private')
        ws.server.websock.broadcast('lobby', 'public')
        await leave(ws)
      },
      handleIn: (_message, _state, ws) => ws.stop()
    })
    t.strictSame(outcome, { code: 1000, received })
  })
}

for (const [name, [received, leave]] of Object.entries(DEPARTURES)) {
  void t.test(`after ${name}, infos and presence come from: ${received.join(', ')}`, async (t) => {
    const outcome = await outcomeOf(t, {
      async init (_args, ws) {
        for (const name of ['room', 'lobby']) ws.subscribe(name)
        await turns()
        for (const [name, text] of [['room', 'private'], ['lobby', 'public']] as const) {
          ws.server.websock.publish(name, text)
          ws.server.websock.track(name, text, {})
        }
        await turns()
        // Unlike the others, this info has yet to be moved to the mailbox's queue.
        ws.server.websock.publish('room', 'private')
        await leave(ws)
        ws.post('end')
      },
      handleInfo: (info: unknown, _state: unknown, ws: any) =>
        info === 'end' ? ws.stop() : ws.push(info),
      handlePresence: ({ joins }: PresenceDiff, _state: unknown, ws: any) =>
        ws.push(joins.map(({ key }) => key))
    })
    const expected = received.flatMap((text) => Array(text === 'private' ? 3 : 2).fill(text))
    t.strictSame(outcome.received.sort(), expected)
  })
}

void t.test('endJoins during a callback ends the subscription with its result', async (t) => {
  const outcome = await outcomeOf(t, {
    async init (_args, ws) {
      ws.subscribe('room')
      await ws.server.websock.endJoins('room')
      ws.server.websock.publish('room', 'too late')
      ws.post('first')
    },
    handleInfo (info: unknown, _state: unknown, ws: any) {
      ws.server.websock.broadcast('room', 'too late')
      return ws.stop('normal', 1000, info)
    }
  })
  t.strictSame(outcome, { code: 1000, received: ['first'] })
})

void t.test('ref.close drops the infos of a held topic, and no others', async (t) => {
  const outcome = await outcomeOf(t, {
    async init (_args, ws) {
      ws.subscribe('room')
      await turns()
      ws.server.websock.publish('room', 'private')
      ws.post('goodbye')
      ws.ref.close(4403)
    },
    handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push(info)
  })
  t.strictSame(outcome, { code: 4403, received: ['goodbye'] })
})

void t.test('a call that unsubscribes and fails drops the held broadcasts', async (t) => {
  const enter = procedure.mutation({
    async handler (_input, { ws }) {
      ws.subscribe('room')
      await ws.server.websock.broadcast('room', 'private')
      ws.unsubscribe('room')
      throw statusError(403)
    }
  })
  const { peer } = await start(t, { enter }, { schemas: { send: typed() } })
  peer.call('enter', 1)
  t.strictSame(await peer.rest(), ['1 403'])
})

void t.test('a stop that waits for an append drops the held broadcasts', async (t) => {
  const outcome = await outcomeOf(t, {
    handleIn (_message, _state, ws) {
      ws.subscribe('room')
      void ws.append(history, { text: 'denied' }, { id: 'audit' })
      queueMicrotask(() => ws.server.websock.broadcast('room', 'private'))
      return ws.stop('normal', 4403)
    }
  })
  t.strictSame(outcome, { code: 4403, received: [] })
})

void t.test('a synchronous callback delivers its own broadcast with any code', async (t) => {
  const outcome = await outcomeOf(t, {
    handleIn (_message, _state, ws) {
      ws.subscribe('game')
      ws.server.websock.broadcast('game', 'game over')
      return ws.stop('normal', [4000, 'over'])
    }
  })
  t.strictSame(outcome, { code: 4000, received: ['game over'] })
})

for (const ending of ['stop', 'unsubscribe']) {
  void t.test(`a synchronous callback that appends keeps its broadcast: ${ending}`, async (t) => {
    const outcome = await outcomeOf(t, {
      handleIn (_message, _state, ws) {
        ws.subscribe('game')
        void ws.append(history, { text: 'result' })
        ws.server.websock.broadcast('game', 'game over')
        if (ending === 'stop') return ws.stop()
        ws.unsubscribe('game')
        ws.post('end')
      },
      handleInfo: (_info: unknown, _state: unknown, ws: any) => ws.stop()
    })
    t.strictSame(outcome, { code: 1000, received: ['game over'] })
  })
}

void t.test('a synchronous callback after an async guard does so too', async (t) => {
  const outcome = await outcomeOf(t, {
    guard: () => turns(),
    handleIn (_message, _state, ws) {
      ws.subscribe('game')
      ws.server.websock.broadcast('game', 'game over')
      return ws.stop('normal', [4000, 'over'])
    }
  })
  t.strictSame(outcome, { code: 4000, received: ['game over'] })
})

void t.test('a stop does not affect a topic that the callback has not subscribed to', async (t) => {
  const outcome = await outcomeOf(t, {
    init (_args, ws) { for (const name of ['lobby', 'room']) ws.subscribe(name) },
    async handleIn (_message, _state, ws) {
      await subscribeAndCheck(ws)
      ws.server.websock.broadcast('lobby', 'public')
      return ws.stop('normal', [4403, 'not a member'])
    }
  })
  t.strictSame(outcome, { code: 4403, received: ['public'] })
})

void t.test('a call that closes the connection drops what its guard has held', async (t) => {
  const enter = procedure.mutation({ handler: (_input, { ws }) => ws.close(4403) })
  const { peer } = await start(t, { enter }, {
    schemas: { send: typed() },
    handler: { guard: (_message, _state, ws) => subscribeAndCheck(ws) }
  })
  peer.call('enter', 1)
  t.equal((await peer.client.closed).code, 4403)
  t.strictSame(peer.client.received, [])
})

void t.test('a guard that rejects a call with a stop drops the held broadcasts', async (t) => {
  const enter = procedure.mutation({ handler: () => t.fail('the handler has run') })
  async function guard (_message: unknown, _state: unknown, ws: any): Promise<unknown> {
    await subscribeAndCheck(ws)
    return ws.stop('normal', [4403, 'not a member'])
  }
  const { peer } = await start(t, { enter }, { schemas: { send: typed() }, handler: { guard } })
  peer.call('enter', 1)
  t.equal((await peer.client.closed).code, 4403)
  t.strictSame(peer.client.received, [])
})

void t.test('a stop keeps its code although the held broadcasts have overflowed', async (t) => {
  const { url } = await startUntyped(t, {
    schema,
    websocketOptions: { maxBufferedBytes: 64 },
    websocketHandler: {
      async handleIn (_message, _state, ws) {
        await subscribeAndCheck(ws)
        ws.server.websock.broadcast('room', 'above the limit')
        return ws.stop('normal', [4403, 'not a member'])
      }
    }
  })
  const client = await connectAndSend(t, url('/'), {})
  t.equal((await client.closed).code, 4403)
  t.strictSame(client.received, [])
})

const CHECKS = [['init', false], ['init', true], ['guard', false], ['guard', true]] as const
const AFTER_KICK: Record<string, (ws: any) => unknown> = {
  'the result': (ws) => ws.push('secret'),
  'ws.send': (ws) => { ws.send('secret') },
  'ws.ask': (ws) => { void ws.ask({ event: 'secret' }) }
}

for (const [name, send] of Object.entries(AFTER_KICK)) {
  for (const [callback, isAsync] of CHECKS) {
    void t.test(`ref.close in ${callback} discards ${name} (async: ${isAsync})`, async (t) => {
      function check (ws: any): unknown {
        ws.send('goodbye')
        ws.ref.close(4403)
        return send(ws)
      }
      const outcome = await outcomeOf(t, {
        [callback]: (...args: unknown[]) =>
          isAsync ? turns().then(() => check(args.at(-1))) : check(args.at(-1))
      })
      t.strictSame(outcome, { code: 4403, received: ['goodbye'] })
    })
  }
}

void t.test('a guard sends a ws.push that it does not return, and keeps the state', async (t) => {
  const outcome = await outcomeOf(t, {
    init: (_args, ws) => ws.ok('guest'),
    guard (_message: unknown, _state: unknown, ws: any) {
      ws.push('forbidden')
      ws.post('end')
      return ws.ok('admin')
    },
    handleIn: (_message, _state, ws) => ws.push('secret'),
    handleInfo: (_info: unknown, state: unknown, ws: any) => ws.stop('normal', 1000, state)
  })
  t.strictSame(outcome, { code: 1000, received: ['forbidden', 'guest'] })
})
