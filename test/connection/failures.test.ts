import t from 'tap'
import { pingFrame } from '../../src/index.ts'
import { connect, connectAndSend } from '../helpers/client.ts'
import { wire, wireUntilClose } from '../helpers/raw.ts'
import { startRoute, type LogLine } from '../helpers/server.ts'
import {
  askState, CALLBACKS, later, MODES, startTrials, stateAnswer, type Act, type Ws
} from '../helpers/scripted-callbacks.ts'
import { gate, until } from '../helpers/until.ts'

const stray: unknown[] = []
process.on('unhandledRejection', (reason) => stray.push(reason))
process.on('uncaughtException', (error) => stray.push(error))

const circular: Record<string, unknown> = {}
circular.self = circular
const raise = (what: unknown): never => { throw what }
const boom = new Error('boom')
const nasty = Object.defineProperty(new Error('nasty'), 'detail', {
  enumerable: true,
  get: () => raise(new Error('from a getter'))
})
type Untyped = Readonly<Record<'push' | 'stop', (...args: unknown[]) => unknown>>
const untyped = (ws: Ws): Untyped => ws as never

const INVALID: Readonly<Record<string, Act>> = {
  'a null': () => null,
  'a number': () => 5,
  'a string': () => 'state',
  'a plain object': () => ({ type: 'ok', state: 1 }),
  'an array': () => [{ n: 1 }],
  'a function': () => () => {},
  'the context': (ws) => ws,
  'stop with an unknown reason': (ws) => untyped(ws).stop('because'),
  'stop with a plain object': (ws) => untyped(ws).stop({ message: 'x' })
}

const UNSENDABLE: Readonly<Record<string, Act>> = {
  ...Object.fromEntries(
    [999, 1004, 1005, 1006, 1015, 1016, 2999, 5000, 1000.5, NaN, '1000', null].map((code) =>
      [`close code ${String(code)}`, (ws: Ws) => untyped(ws).stop('normal', code)])
  ),
  'a long reason': (ws) => ws.stop('normal', [1000, 'r'.repeat(120) + '🙂'], { n: 1 }, 'lost'),
  'a reason that is no string': (ws) => untyped(ws).stop('normal', [1000, new Uint8Array(9)]),
  'a ping of 126 bytes': (ws) => ws.push(pingFrame('p'.repeat(126))),
  'a ping of 126 bytes in 63 characters': (ws) => ws.push(pingFrame('é'.repeat(63))),
  'a message that the schema cannot serialize': (ws) => untyped(ws).push({ n: 'no number' }),
  'a message without a required field': (ws) => untyped(ws).push({}),
  'a circular message': (ws) => ws.push({ n: 1, any: circular }),
  'a message with a bigint': (ws) => ws.push({ n: 1, any: { big: 1n } }),
  'no message': (ws) => untyped(ws).push(undefined),
  'a wrong third message': (ws) => untyped(ws).push([{ n: 1 }, { n: 'x' }], 'lost'),
  'a ping that is too long as the third message': (ws) =>
    untyped(ws).push([{ n: 1 }, { n: 2 }, pingFrame('p'.repeat(126))], 'lost'),
  'a list with a hole': (ws) => {
    const list = [{ n: 1 }]
    list[2] = { n: 3 }
    return ws.push(list, 'lost')
  },
  'a stop with a message that cannot be serialized': (ws) =>
    untyped(ws).stop('normal', 4000, [{ n: 1 }, { n: 'x' }], 'lost')
}

const trap = (): never => { throw new Error('trap') }

/** Values that a callback may throw, and the expected fields of the log entry. */
const THROWN: ReadonlyArray<readonly [what: unknown, logged: object]> = [
  [boom, { err: { type: 'Error', message: 'boom' } }],
  ['words', { err: 'words' }],
  [null, { err: 'null' }],
  [{ code: 7 }, { err: { code: 7 } }],
  [undefined, { err: 'undefined' }],
  [Symbol('s'), { err: 'Symbol(s)' }],
  [1n, { err: '1' }],
  [nasty, { problem: 'Error: nasty' }],
  [new Proxy({}, { get: trap, ownKeys: trap }), {}],
  [Object.assign(() => {}, { toString: trap }), { err: '(cannot be read)' }],
  [new Proxy(() => {}, { get: trap }), { err: '(cannot be read)' }]
]

/** `code` is that of the error that `terminate` receives. Without it, it gets the thrown value. */
type Failure = readonly [name: string, act: Act, logged: object, code?: string]

const FAILURES: readonly Failure[] = [
  ...THROWN.map(([what, logged], i): Failure => [`throw ${i}`, () => raise(what), logged]),
  ...Object.entries({ INVALID_RESULT: INVALID, UNSENDABLE }).flatMap(([name, acts]) => {
    const code = `FST_WEBSOCK_${name}`
    return Object.entries(acts).map(([what, act]): Failure => [what, act, { err: { code } }, code])
  })
]

/** The callback's name in the log: `on` and `handleInvalid` handle messages, too. */
const NAMES: Record<string, string> = { 'on.event.say': 'handleIn', handleInvalid: 'handleIn' }

function failuresOf (logs: LogLine[], id: string | undefined): LogLine[] {
  return logs.filter((line) => line.websocket === id && line.level >= 40)
}

for (const [mode, wrap] of MODES) {
  void t.test(`any failure of a ${mode} callback closes with 1011 and logs once`, async (t) => {
    const trials = await startTrials(t)
    for (const callback of CALLBACKS) {
      for (const [name, act, logged, code] of FAILURES) {
        const { raw, trial } = await trials.open(t, callback, wrap(act))
        const frames = await wireUntilClose(raw)
        const lines = failuresOf(trials.logs, trial.ws?.id)
        // Without a result of `init` there is no `terminate`.
        const isResult = name in UNSENDABLE || name.startsWith('stop with')
        const ends = callback === 'init' && !isResult ? 0 : 1
        t.strictSame(
          [frames, trial.ws?.signal.aborted, trial.terminated.length, lines.length],
          [['close 1011'], true, ends, 1],
          `${callback}, ${name}: frames, the aborted signal, calls of terminate, log entrys`
        )
        const line = { level: 50, route: '/trial/:n', callback: NAMES[callback] ?? callback }
        t.match(lines, [{ ...line, ...logged }], `${callback}, ${name}: the log entry`)
        for (const { reason, state } of trial.terminated) {
          const { type, code: closed, error } = reason as { type: string, code: number, error: any }
          t.strictSame([type, closed], ['error', 1011])
          if (callback !== 'init') t.equal(state, 'first')
          if (code !== undefined) t.equal(error.code, code)
          else t.equal(error, THROWN[Number(name.slice(6))]?.[0], 'the same object')
        }
      }
    }
  })
}

type Settle = (value: unknown) => void
const thenable = (then: (resolve: Settle, reject: Settle) => void): object => ({ then })

const FAILING: Readonly<Record<string, () => unknown>> = {
  'then throws': () => ({ then: () => raise(boom) }),
  'the getter of then throws': () => ({ get then () { return raise(boom) } }),
  'the getter of then throws the second time': () => {
    let reads = 0
    return { get then () { return ++reads > 1 ? raise(boom) : () => {} } }
  },
  'then rejects twice': () => thenable((_resolve, reject) => { reject(boom); reject('again') }),
  'then rejects and throws': () => thenable((_resolve, reject) => { reject(boom); raise('again') }),
  'then resolves with a rejection': () => thenable((resolve) => resolve(Promise.reject(boom)))
}

const SENDING: Readonly<Record<string, (ws: Ws) => unknown>> = {
  'then resolves twice': (ws) => thenable((resolve) => {
    resolve(ws.push({ n: 1 }))
    resolve(ws.push({ n: 2 }))
  }),
  'then resolves, then rejects': (ws) => thenable((resolve, reject) => {
    resolve(ws.push({ n: 1 }))
    reject(boom)
  }),
  'two thenables': (ws) => thenable((end) => end(thenable((then) => then(ws.push({ n: 1 }))))),
  'a thenable with a null prototype': (ws) =>
    Object.setPrototypeOf(thenable((resolve) => resolve(ws.push({ n: 1 }))), null)
}

void t.test('a thenable that throws or rejects fails the callback once', async (t) => {
  const trials = await startTrials(t)
  for (const [name, make] of Object.entries(FAILING)) {
    const { raw, trial } = await trials.open(t, 'handleIn', make)
    t.strictSame(await wireUntilClose(raw), ['close 1011'], name)
    t.match(trial.terminated, [{ reason: { error: boom } }], name)
    t.equal(failuresOf(trials.logs, trial.ws?.id).length, 1, `${name}: one line`)
  }
})

void t.test('the result of an unusual thenable is applied exactly once', async (t) => {
  const trials = await startTrials(t)
  for (const [name, make] of Object.entries(SENDING)) {
    const { raw, trial } = await trials.open(t, 'handleIn', make)
    await raw.until(() => wire(raw).length > 0)
    raw.write(askState)
    await raw.until(() => wire(raw).length > 1)
    t.strictSame(wire(raw), ['text {"n":1}', stateAnswer('first')], `${name}: applied once`)
    t.strictSame(trial.terminated, [])
  }
})

void t.test('a failure preserves earlier messages and the last state', async (t) => {
  const big = 'x'.repeat(300_000)
  const ended: unknown[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => ws.push('0', 0),
    handleIn ({ data }, state, ws) {
      if (data === 'fail') throw new Error('boom')
      return ws.push([big, String(state + 1)], state + 1)
    },
    terminate: (reason, state) => { ended.push(reason.type, state) }
  })
  const [client, other] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
  for (const message of ['a', 'b', 'fail', 'c']) client.send(message)
  t.strictSame(await client.closed, { code: 1011, reason: '' })
  t.strictSame(client.received, ['0', big, '1', big, '2'], 'and no message after it')
  t.strictSame(ended, ['error', 2])
  other.send('a')
  for (const message of ['0', big, '1']) t.equal(await other.next(), message, 'another one is open')
  t.equal(server.logs.length, 1)
})

void t.test('a route without a send schema rejects messages of other types', async (t) => {
  const detached = new Uint8Array(8)
  structuredClone(detached.buffer, { transfer: [detached.buffer] })
  const wrong: unknown[] = [
    5, null, true, {}, ['nested'], new ArrayBuffer(1), detached, pingFrame(detached),
    { opcode: 'text', data: Buffer.from('x') },
    { opcode: 'binary', data: 'x' },
    { opcode: 'close', data: '' },
    { opcode: 'binary', data: detached }
  ]
  const errors: unknown[] = []
  const server = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => ws.push(['first', wrong[Number(data)] as string]),
    terminate: (reason) => { errors.push((reason as { error?: { code?: string } }).error?.code) }
  })
  for (const index of wrong.keys()) {
    const client = await connectAndSend(t, server.url('/'), String(index))
    t.strictSame(await client.closed, { code: 1011, reason: '' })
    t.strictSame(client.received, [])
  }
  t.strictSame(errors, wrong.map(() => 'FST_WEBSOCK_UNSENDABLE'))
})

void t.test('a terminate that fails is logged once, after the close frame', async (t) => {
  for (const terminate of [
    () => raise(boom),
    () => later(() => raise(boom)),
    () => raise(undefined),
    () => later(() => raise(undefined)),
    () => raise(nasty),
    () => later(() => raise(nasty)),
    ...Object.values(FAILING).slice(0, 2)
  ]) {
    const server = await startRoute(t, {
      handleIn: (_message, _state, ws) => ws.stop('normal', [4000, 'bye'], 'last'),
      terminate: terminate as () => void
    })
    const client = await connectAndSend(t, server.url('/'), 'stop')
    t.strictSame(await client.closed, { code: 4000, reason: 'bye' })
    t.strictSame(client.received, ['last'])
    await server.app.close()
    t.match(server.logs, [{ level: 50, callback: 'terminate', route: '/', websocket: /./ }])
    t.equal(server.logs.length, 1, String(terminate))
  }
})

void t.test('a failure after a disconnect is logged but keeps the close reason', async (t) => {
  const trials = await startTrials(t)
  for (const callback of CALLBACKS) {
    const { opened: failed, open: fail } = gate()
    const { raw, trial } = await trials.open(t, callback, async () => {
      await failed
      throw new Error('late')
    })
    await until(() => trial.calls.length > 0)
    raw.socket.destroy()
    await until(() => trials.app.websock.connections.size === 0)
    t.strictSame(trial.terminated, [], 'terminate waits for it')
    fail()
    if (callback === 'init') await later(() => later(() => {}))
    else await until(() => trial.terminated.length > 0)
    const end = { reason: { type: 'remote', code: 1006, reason: '' }, state: 'first' }
    t.strictSame(trial.terminated, callback === 'init' ? [] : [end], callback)
    t.match(failuresOf(trials.logs, trial.ws?.id), [{ err: { message: 'late' } }], callback)
  }
})

void t.test('no failure above has caused an unhandled rejection or exception', async (t) => {
  // An unhandled rejection is reported after the microtasks of its turn.
  await later(() => {})
  t.strictSame(stray, [])
})
