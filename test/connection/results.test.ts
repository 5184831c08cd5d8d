import { Type } from '@fastify/type-provider-typebox'
import t from 'tap'
import { closeCodes, createCaller, pingFrame } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'
import { connect } from '../helpers/client.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { wire, wireUntilClose } from '../helpers/raw.ts'
import {
  askState, CALLBACKS, MODES, startTrials, stateAnswer, type Act
} from '../helpers/scripted-callbacks.ts'
import { startServer, type Handler } from '../helpers/server.ts'
import { until, watchProcess } from '../helpers/until.ts'

/** 123 bytes: the longest reason. */
const REASON = 'r'.repeat(119) + '🙂'
const PING_OF_125_BYTES = 'p'.repeat(125)
const ONE = 'text {"n":1}'
const TWO = 'text {"n":2}'

/** Results that keep the connection open: the frames, and the next state if it is another. */
const CONTINUING: ReadonlyArray<[name: string, act: Act, frames: string[], state?: unknown]> = [
  ['nothing', () => {}, []],
  ['ok()', (ws) => ws.ok(), []],
  ['ok(state)', (ws) => ws.ok('second'), [], 'second'],
  ['ok(falsy state)', (ws) => ws.ok(0), [], 0],
  ['push(message)', (ws) => ws.push({ n: 1 }), [ONE]],
  ['push(message, state)', (ws) => ws.push({ n: 1 }, 'second'), [ONE], 'second'],
  ['push(list)', (ws) => ws.push([{ n: 1 }, { n: 2 }, { n: 1 }]), [ONE, TWO, ONE]],
  ['push(list, state)', (ws) => ws.push([{ n: 1 }, { n: 2 }], 'second'), [ONE, TWO], 'second'],
  ['push(empty list, state)', (ws) => ws.push([], 'second'), [], 'second'],
  ['push(ping)', (ws) => ws.push(pingFrame()), ['ping']],
  [
    'push(list with a ping of 125 bytes)',
    (ws) => ws.push([{ n: 1 }, pingFrame(PING_OF_125_BYTES), { n: 2 }]),
    [ONE, `ping ${PING_OF_125_BYTES}`, TWO]
  ]
]

const known = new Error('known')
const normal = { type: 'normal' }
const failed = (code: number): object => ({ type: 'error', error: known, code })

/** Results that stop: the sent frames, the reason that `terminate` gets, and its state. */
const STOPS: ReadonlyArray<[act: Act, frames: string[], reason: object, state?: unknown]> = [
  [(ws) => ws.stop(), ['close 1000'], normal],
  [(ws) => ws.stop('normal'), ['close 1000'], normal],
  [(ws) => ws.stop('restart'), ['close 1012'], normal],
  [(ws) => ws.stop(known), ['close 1011'], failed(1011)],
  [(ws) => ws.stop('normal', 4001), ['close 4001'], normal],
  [(ws) => ws.stop('normal', [4001, 'bye']), ['close 4001 bye'], normal],
  [(ws) => ws.stop('restart', [1013, 'later']), ['close 1013 later'], normal],
  [(ws) => ws.stop(known, [4400, 'known']), ['close 4400 known'], failed(4400)],
  [(ws) => ws.stop('normal', [1000, REASON]), [`close 1000 ${REASON}`], normal],
  [(ws) => ws.stop('normal', undefined, { n: 1 }), [ONE, 'close 1000'], normal],
  [(ws) => ws.stop('normal', 3000, [{ n: 1 }, pingFrame()]), [ONE, 'ping', 'close 3000'], normal],
  [(ws) => ws.stop('restart', undefined, undefined, 'last'), ['close 1012'], normal, 'last'],
  [(ws) => ws.stop(known, 4999, [{ n: 1 }], 'last'), [ONE, 'close 4999'], failed(4999), 'last']
]

for (const [mode, wrap] of MODES) {
  void t.test(`results of ${mode} callbacks send frames and set the state`, async (t) => {
    const trials = await startTrials(t)
    for (const callback of CALLBACKS) {
      const before = callback === 'init' ? undefined : 'first'
      for (const [name, act, frames, state] of CONTINUING) {
        const { raw, trial } = await trials.open(t, callback, wrap(act))
        // An info is handled in a later turn than the frame that made the handler post it.
        await until(() => trial.calls.length > 0)
        raw.write(askState)
        await raw.until(() => wire(raw).length > frames.length)
        const what = `${callback}, ${name}`
        t.strictSame(wire(raw), [...frames, stateAnswer(state ?? before)], what)
        t.strictSame(trial.terminated, [], `${what}: terminate is not called`)
      }
      for (const [act, frames, reason, state] of STOPS) {
        const { raw, trial } = await trials.open(t, callback, wrap(act))
        const what = `${callback}, ${String(act)}`
        t.strictSame(await wireUntilClose(raw), frames, `${what}: frames`)
        await until(() => trial.terminated.length > 0)
        t.strictSame(trial.terminated, [{ reason, state: state ?? before }], what)
        const { error } = trial.terminated[0]?.reason as { error?: unknown }
        t.equal(error, 'error' in reason ? known : undefined, 'the same error object')
      }
    }
    t.strictSame(trials.logs, [], 'a stop is not logged as a failure')
  })
}

void t.test('each valid close code is sent', async (t) => {
  const trials = await startTrials(t)
  const codes = [
    1000, 1001, 1002, 1003, 1007, 1008, 1009, 1010, 1011, 1012, 1013, 1014, 3000, 3999, 4000, 4999
  ]
  for (const code of codes) {
    const { raw } = await trials.open(t, 'handleIn', (ws) => ws.stop('normal', [code, 'r']))
    t.strictSame(await wireUntilClose(raw), [`close ${code} r`])
  }
  const sendable = Object.values(closeCodes).filter((code) => code !== 1005 && code !== 1006)
  t.ok(sendable.every((code) => codes.includes(code)), 'they include those of closeCodes')
})

void t.test('the methods of ws can be destructured', async (t) => {
  const server = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { info: Type.String() } },
    websocketHandler: {
      init (_args, { push, post, postAfter }) {
        post('one')
        postAfter('two', 1)
        return push('hello', [] as string[])
      },
      handleInfo (info, state, { ok, push, stop }) {
        const received = [...state, info]
        if (info === 'one') return ok(received)
        if (info === 'three') return stop('normal', [4000, 'bye'], received.join())
        return push(received.join(), received)
      },
      handleIn (_message, _state, { pause, resume, postInterval }) {
        pause()
        resume()
        postInterval('three', 5)
      }
    }
  }))
  const client = await connect(t, server.url('/'))
  t.strictSame([await client.next(), await client.next()], ['hello', 'one,two'])
  t.equal(await client.ask('go'), 'one,two,three')
  t.strictSame(await client.closed, { code: 4000, reason: 'bye' })
})

void t.test('ws has the id, ref, log, signal and subprotocol of the connection', async (t) => {
  const warnings = watchProcess(t, 'warning')
  const server = await startServer(t, (app) => app.get('/who', {
    websocketOptions: { subprotocols: ['b', 'a'] },
    websocketHandler: {
      init (_args, ws) {
        ws.log.warn('from init')
        for (let n = 0; n < 50; n++) ws.signal.addEventListener('abort', () => {})
        const { id, ref, subprotocol, bufferedBytes, signal: { aborted }, log, signal } = ws
        const { address } = ref
        const seen = JSON.stringify({ id, address, ref, subprotocol, bufferedBytes, aborted })
        return ws.push(seen, { id, ref, log, signal })
      },
      handleIn: (_message, first, ws) =>
        ws.push(String(Object.entries(first).every(([name, value]) => ws[name as 'id'] === value)))
    }
  }))
  const seen = new Set<string>()
  for (const [protocols, subprotocol] of [[['a', 'b'], 'b'], [['a'], 'a'], [[], null]] as const) {
    const client = await connect(t, server.url('/who'), { protocols: [...protocols] })
    const { id, ...rest } = await client.nextJson<{ id: string }>()
    t.strictSame(rest, { address: id, ref: id, subprotocol, bufferedBytes: 0, aborted: false })
    t.match(server.logs.at(-1), { msg: 'from init', websocket: id, route: '/who' })
    t.equal(await client.ask('same?'), 'true', 'the same in each callback')
    seen.add(id)
  }
  t.equal(seen.size, 3, 'ids are unique')
  t.strictSame(warnings, [], 'many abort listeners cause no warning')
})

// An explicit `undefined` clears the state, and an omitted argument keeps it.

const RESULTS: Record<string, [state: unknown, create: (ws: any) => any]> = {
  'ws.ok()': ['alice', (ws) => ws.ok()],
  'ws.ok(undefined)': [undefined, (ws) => ws.ok(undefined)],
  'ws.push(message)': ['alice', (ws) => ws.push('done')],
  'ws.push(message, undefined)': [undefined, (ws) => ws.push('done', undefined)],
  'ws.stop with undefined': ['alice', (ws) => ws.stop('normal', 1000, 'done', undefined)]
}

for (const callback of ['guard', 'handleIn']) {
  for (const [name, [state, create]] of Object.entries(RESULTS)) {
    void t.test(`after ${name} in ${callback}, the state is ${String(state)}`, async (t) => {
      const websocketHandler: Handler = {
        init: (_args, ws) => ws.ok('alice'),
        handleIn () {},
        [callback]: (_message: unknown, _state: unknown, ws: unknown) => create(ws)
      }
      await using driven = await drive({ websocketHandler })
      await driven.receiveRaw('logout')
      t.equal(driven.state, state)
    })
  }
}

const procedures = {
  keep: procedure.mutation({ handler () {} }),
  logout: procedure.mutation({ handler: (_input, call) => call.setState(undefined) }),
  who: procedure.query({ handler: (_input, { state }) => state ?? 'nobody' })
}

void t.test('call.setState(undefined) clears the state of a connection', async (t) => {
  const { peer } = await start(t, procedures, { handler: { init: (_args, ws) => ws.ok('alice') } })
  await peer.ask('keep')
  t.equal((await peer.ask('who')).result, 'alice')
  await peer.ask('logout')
  t.equal((await peer.ask('who')).result, 'nobody')
})

void t.test('call.setState(undefined) clears the state of a caller', async (t) => {
  const { server } = await start(t, {})
  const options = { server: server.app, state: 'alice' }
  const api: any = createCaller(procedures as never, options as never)
  await api.keep()
  t.equal(await api.who(), 'alice')
  await api.logout()
  t.equal(await api.who(), 'nobody')
})
