import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import type { WebsocketContext, WebsockOptions } from '../../../src/index.ts'
import { connectAndSend } from '../../helpers/client.ts'
import { closeFrame, frame, openRaw, text, wire, wireUntilClose } from '../../helpers/raw.ts'
import { later, MODES } from '../../helpers/scripted-callbacks.ts'
import { startRoute, startServer, type Teardown } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const Say = Type.Object({ event: Type.Literal('say'), text: Type.String() })
const Leave = Type.Object({ event: Type.Literal('leave') })

interface Message { event: 'say' | 'leave', text?: string }
type Ws = WebsocketContext<string, string, string[]>
type Guard = (message: Message, state: string[], ws: Ws) => unknown

/** Starts a route whose state is an array of words. Its callbacks respond with the state. */
async function startGuarded (t: Teardown, guard: Guard, options: WebsockOptions = {}) {
  const calls: string[] = []
  const ends: unknown[] = []
  const contexts: Ws[] = []
  const server = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: Type.Union([Say, Leave]), info: Type.String() } },
    websocketHandler: {
      init (_args, ws) {
        contexts.push(ws as unknown as Ws)
        return ws.push('ready', ['first'])
      },
      guard (message, state, ws) {
        calls.push(`guard ${message.event}`)
        return guard(message, state, ws) as undefined
      },
      on: {
        event: {
          say (message, state, ws) {
            calls.push(`say ${message.text}`)
            if (message.text === 'fail') throw new Error('said')
            return ws.push(state.join(' '), [...state, message.text])
          }
        }
      },
      handleIn (message, state, ws) {
        calls.push(`handleIn ${message.event}`)
        return ws.push(state.join(' '))
      },
      handleInvalid (problem, _state, ws) {
        calls.push(`invalid ${problem.kind}`)
        if (problem.kind === 'undecodable') throw new Error('invalid')
        return ws.push('invalid')
      },
      handleInfo: (info, _state, ws) => { calls.push(`info ${info}`); return ws.push(info) },
      handleControl: () => { calls.push('control') },
      terminate: ({ type }, state) => { ends.push([type, state!.join(' ')]) }
    }
  }), { websock: { closeTimeoutMs: 200, ...options } })
  return { ...server, calls, ends, contexts }
}

const say = (words: string): string => JSON.stringify({ event: 'say', text: words })
const leave = JSON.stringify({ event: 'leave' })

for (const [mode, wrap] of MODES) {
  void t.test(`${mode}: the result of a guard is applied before its callback`, async (t) => {
    const results: Record<string, Guard> = {
      nothing: () => undefined,
      ok: (_message, _state, ws) => ws.ok(),
      count: (_message, state, ws) => ws.ok([...state, 'counted']),
      fail: (_message, state, ws) => ws.ok([...state, 'counted']),
      push: (_message, state, ws) => ws.push('refused', [...state, 'warned']),
      stop: (_message, state, ws) => ws.stop('normal', [4001, 'enough'], 'bye', [...state, 'end'])
    }
    const server = await startGuarded(t, wrap((message, state, ws) =>
      results[message.text ?? 'nothing']?.(message, state, ws)))
    for (const [messages, received, calls, code, end] of [
      [
        [say('nothing'), leave, say('ok'), say('count'), say('push'), say('stop'), say('behind')],
        ['first', 'first nothing', 'first nothing', 'first nothing ok counted', 'refused', 'bye'],
        ['say nothing', 'handleIn leave', 'say ok', 'say count'],
        4001,
        ['normal', 'first nothing ok counted count warned end']
      ],
      [[say('fail')], [], ['say fail'], 1011, ['error', 'first counted']]
    ] as const) {
      server.calls.length = 0
      const client = await connectAndSend(t, server.url('/'), ...messages)
      t.equal((await client.closed).code, code)
      t.strictSame(client.received, ['ready', ...received])
      t.strictSame(server.calls.filter((call) => !call.startsWith('guard')), calls)
      await until(() => server.ends.length > 0)
      t.strictSame(server.ends.splice(0), [end])
    }
    t.match(server.logs, [{ callback: 'handleIn', err: { message: 'said' } }])
  })

  void t.test(`${mode}: no other callback runs between a guard and its callback`, async (t) => {
    const server = await startGuarded(t, wrap(({ text }, _state, ws) => { ws.post(`of ${text}`) }))
    const raw = await openRaw(t, server.port)
    const numbers = Array.from({ length: 20 }, (_, n) => `${n}`)
    raw.write(Buffer.concat(numbers.flatMap((n) => [text(say(n)), frame(10, n)])))
    for (const n of numbers) server.contexts[0]?.post(n)
    await raw.until(() => wire(raw).length === 61)
    const pairs = server.calls.join().match(/guard say,say \d+/g)
    t.strictSame(pairs, numbers.map((n) => `guard say,say ${n}`))
    t.equal(server.calls.filter((call) => call === 'control').length, 20)
  })
}

void t.test('an invalid message, an info and a ping do not call the guard', async (t) => {
  const server = await startGuarded(t, () => {})
  const client = await connectAndSend(t, server.url('/'), '{"event":"shout"}')
  t.strictSame([await client.next(), await client.next()], ['ready', 'invalid'])
  server.contexts[0]?.post('told')
  t.equal(await client.next(), 'told')
  client.socket.ping()
  client.send('no json')
  t.equal((await client.closed).code, 1011)
  t.strictSame(server.calls, ['invalid mismatch', 'info told', 'control', 'invalid undecodable'])
  t.match(server.logs, [{ callback: 'handleIn', err: { message: 'invalid' } }])
})

void t.test('a guard method receives raw messages on a route without a schema', async (t) => {
  class Route {
    limit = 3
    guard ({ data }: { data: unknown }, _state: unknown, ws: Ws): unknown {
      return String(data).length > this.limit ? ws.push('too long') : undefined
    }

    handleIn ({ data }: { data: unknown }, _state: unknown, ws: Ws): unknown {
      return ws.push(`${String(data)} of ${this.limit}`)
    }
  }
  const server = await startRoute(t, new Route() as never)
  const client = await connectAndSend(t, server.url('/'), '1', '1234', Buffer.from('12'))
  for (const answer of ['1 of 3', 'too long', '12 of 3']) t.equal(await client.next(), answer)
})

void t.test('a close during a guard lets its message finish within the timeout', async (t) => {
  for (const [how, options, calls, end] of [
    ['peer', {}, ['say a', 'say b'], ['remote', 'first guarded a guarded b']],
    ['server', {}, ['say a', 'say b'], ['shutdown', 'first guarded a guarded b']],
    ['server', { shutdownMessages: 'drop' }, ['say a'], ['shutdown', 'first guarded a']],
    ['peer', { terminateTimeoutMs: 50 }, [], ['remote', 'first']]
  ] as const) {
    const [entered, released] = [gate(), gate()]
    const server = await startGuarded(t, async (_message, state, ws) => {
      entered.open()
      await released.opened
      return ws.ok([...state, 'guarded'])
    }, options)
    const raw = await openRaw(t, server.port)
    const close = how === 'peer' ? [closeFrame(1000)] : []
    raw.write(Buffer.concat([text(say('a')), text(say('b')), ...close]))
    await entered.opened
    const closing = how === 'server' ? server.app.close() : wireUntilClose(raw)
    if (how === 'server') await turns()
    else await closing
    if ('terminateTimeoutMs' in options) await until(() => server.ends.length === 1)
    released.open()
    await closing
    await until(() => server.ends.length === 1)
    await later(() => {})
    t.strictSame(server.calls.filter((call) => !call.startsWith('guard')), calls, how)
    t.strictSame(server.ends, [end])
  }
})
