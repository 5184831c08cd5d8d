import t from 'tap'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setInterval, setTimeout as later } from 'node:timers/promises'
import type { WebsocketRef, WebsocketTimer } from '../../src/index.ts'
import { connect, endAfter } from '../helpers/client.ts'
import { startEndings, type Loose } from '../helpers/endings.ts'
import { startRoute } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'

void t.test('a timer\'s info arrives once, an interval\'s until it is cancelled', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => {
      const timers = [0, 10].map((ms) => ws.postAfter('cancelled', ms))
      timers.push(ws.postInterval('cancelled', 1))
      for (const timer of [...timers, ...timers]) timer.cancel()
      return ws.ok({ ticks: 0, once: ws.postAfter('after', 5), often: ws.postInterval('tick', 10) })
    },
    handleInfo: (info, state, ws) => {
      if (info === 'after') state.once.cancel()
      if (info !== 'tick') return ws.push(String(info))
      if (++state.ticks < 3) return ws.push(`tick ${state.ticks}`)
      state.often.cancel()
      // Later than the interval would fire.
      ws.postAfter('end', 40)
      return ws.push('tick 3')
    }
  })
  const client = await connect(t, server.url('/'))
  const received = []
  while (received.at(-1) !== 'end') received.push(await client.next())
  t.strictSame(received.filter((one) => one !== 'after'), ['tick 1', 'tick 2', 'tick 3', 'end'])
  t.equal(received.length, 5)
})

void t.test('an interval has at most one waiting tick, also with a slow handler', async (t) => {
  const [started, released] = [gate(), gate()]
  const handled: unknown[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => {
      ws.postInterval('one', 1)
      ws.postInterval('two', 1)
      return ws.push(ws.ref.address)
    },
    async handleInfo (info, _state, ws) {
      if (info === 'last') return ws.stop('normal', 4000)
      handled.push(info)
      started.open()
      await released.opened
    }
  }, { maxMailboxLength: 8 })
  const client = await connect(t, server.url('/'))
  const ref = server.app.websock.ref(String(await client.next()))
  await started.opened
  // 50 ticks of 1 ms, so that the intervals of the route have fired too.
  const clock = setInterval(1)
  for (let tick = 0; tick < 50; tick++) await clock.next()
  await clock.return?.()
  ref.post('last')
  released.open()
  t.match(await client.closed, { code: 4000 })
  t.strictSame(handled.sort(), ['one', 'one', 'two'], 'one was handled first, and one of each waited')
})

void t.test('an invalid delay, time, code or reason fails the callback by name', async (t) => {
  const seconds = Math.floor(Date.now() / 1000) + 3600
  const calls: Record<string, Loose['init']> = {
    'Invalid Date': (ws) => ws.closeAt(new Date('tomorrow')),
    seconds: (ws) => ws.closeAt(seconds),
    'Date of seconds': (ws) => ws.closeAt(new Date(seconds)),
    1006: (ws) => ws.closeAt(Date.now(), 1006)
  }
  const server = await startEndings(t, {
    handleIn (text, ws) {
      const [name = '', ms] = text.split(' ')
      if (name in ws) ws[name as 'postAfter']('never', Number(ms)).cancel()
      else calls[text]?.(ws)
      return ws.push('fine')
    }
  })
  const fail = async (call: string): Promise<{ code: string, message: string }> => {
    t.equal((await endAfter(t, server.url('/'), call)).code, 1011, call)
    await server.until('ends')
    return (server.ends.pop()?.reason as { error: any }).error
  }
  for (const [name, least, delays] of [
    ['postAfter', 0, [-1, NaN, 2147483648, Infinity]],
    ['postInterval', 1, [0, 0.5, -1, NaN, 2147483648]]
  ] as const) {
    for (const ms of delays) {
      const message = `must be a number of milliseconds from ${least} to 2147483647, got ${ms}`
      const error = await fail(`${name} ${ms}`)
      t.match(error, { code: 'FST_WEBSOCK_INVALID_DELAY', message })
    }
  }
  for (const [call, code, message] of [
    ['Invalid Date', 'INVALID_TIME', /got Invalid Date/],
    ['seconds', 'INVALID_TIME', /milliseconds .*by 1000/],
    ['Date of seconds', 'INVALID_TIME', /milliseconds .*by 1000/],
    ['1006', 'UNSENDABLE', /1006/]
  ] as const) t.match(await fail(call), { code: `FST_WEBSOCK_${code}`, message })
  const client = await connect(t, server.url('/'))
  for (const call of [
    'postAfter 0', 'postAfter 0.5', 'postAfter 2147483647', 'postInterval 1',
    'postInterval 2147483647'
  ]) t.equal(await client.ask(call), 'fine', call)
})

void t.test('timers end with the connection, and no timer starts after it', async (t) => {
  const calls: unknown[] = []
  let late: WebsocketTimer | undefined
  const server = await startRoute(t, {
    init: ({ query }, ws) => {
      if ('clock' in (query as object)) return ws.ok(ws.postAfter('now', 60))
      ws.postInterval('tick', 1)
      ws.postAfter('after', 30)
    },
    handleInfo: (info, _state, ws) => {
      if (info === 'now') return ws.push('now')
      calls.push(info)
    },
    handleIn: (_message, _state, ws) => ws.stop(),
    terminate: (_reason, state, ws) => {
      if (state !== undefined) return
      calls.length = 0
      late = ws.postInterval('late', 1)
      calls.push(ws.post('late'), ws.ref.post('late'))
    }
  })
  t.equal((await endAfter(t, server.url('/'), 'stop')).code, 1000)
  t.equal(await (await connect(t, server.url('/?clock'))).next(), 'now')
  t.strictSame(calls, [false, false])
  late?.cancel()
})

void t.test('no timer keeps the process alive', async (t) => {
  const script = join(__dirname, '../fixtures/timers-only.ts')
  const child = spawn(process.execPath, [...process.execArgv, script], {
    stdio: ['ignore', 'pipe', 'inherit'], timeout: 60_000
  })
  t.teardown(() => child.kill())
  const output = text(child.stdout)
  t.strictSame(await once(child, 'close'), [0, null])
  t.equal(await output, 'the timers run\n')
})

void t.test('a ref reaches its connection from anywhere, until its end', async (t) => {
  const refs: WebsocketRef[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => { refs.push(ws.ref); return ws.push(ws.ref.address) },
    handleIn: (message, _state, ws) =>
      ws.push(String(ws.server.websock.ref(String(message.data)).post(`from ${ws.id}`))),
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  const [one, two] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
  const [first, second] = [String(await one.next()), String(await two.next())]
  t.not(first, second)
  one.send(second)
  t.strictSame([await one.next(), await two.next()], ['true', `from ${first}`])
  const { websock } = server.app
  const { post } = refs[0] as WebsocketRef
  t.equal(JSON.stringify({ ref: refs[0] }), JSON.stringify({ ref: first }))
  const restored = websock.ref(JSON.parse(JSON.stringify(refs[0])) as string)
  t.strictSame([post('without its object'), restored.post('restored')], [true, true])
  t.strictSame([await one.next(), await one.next()], ['without its object', 'restored'])
  one.close()
  await one.closed
  t.equal(await two.ask(first), 'false', 'a ref of an ended connection returns false')
  t.equal(post('late'), false)
  for (const address of ['', 'nobody', `${second}x`, '__proto__', 'constructor']) {
    t.equal(websock.ref(address).post('x'), false, address)
  }
  for (const address of [undefined, null, 5, {}, Object.create(null), refs[1]]) {
    t.throws(() => websock.ref(address as never), { code: 'FST_WEBSOCK_INVALID_ADDRESS' })
  }
})

const DAY_MS = 86_400_000

void t.test('closeAt ends the connection at that time', async (t) => {
  const at = Date.now() + 50
  const server = await startEndings(t, {
    handleIn (_text, ws) {
      ws.closeAt(at + DAY_MS)
      ws.closeAt(new Date(at), 4403, 'expired')
    }
  })
  t.strictSame(await endAfter(t, server.url('/'), 'begin'), { code: 4403, reason: 'expired' })
  t.ok(Date.now() >= at)
  t.match(server.ends, [{ reason: { type: 'normal' } }])
})

void t.test('no message is handled after that time, also when messages wait', async (t) => {
  for (const wait of [
    (until: number) => { while (Date.now() < until); },
    (until: number) => later(until - Date.now() + 1)
  ]) {
    const server = await startEndings(t, {
      handleIn: (_text, ws) => { ws.closeAt(Date.now() + 5); return wait(Date.now() + 5) }
    })
    const client = await connect(t, server.url('/'))
    for (let n = 0; n < 10; n++) client.send(`${n}`)
    t.equal((await client.closed).code, 1000)
    t.strictSame(server.calls, ['init', 'in 0'])
  }
})

void t.test('a time may be far away, in the past, or taken back', async (t) => {
  const server = await startEndings(t, {
    handleIn (text, ws) {
      if (text === 'past') return ws.closeAt(0)
      ws.closeAt(Date.now())
      ws.closeAt({ never: undefined, null: null, far: Date.now() + 60 * DAY_MS }[text])
      // Later than the timers above would run, if they did.
      setTimeout(() => ws.send('still open'), 20)
    }
  })
  const client = await connect(t, server.url('/'))
  for (const text of ['never', 'null', 'far']) {
    client.send(text)
    t.equal(String(await client.next()), 'still open')
  }
  client.send('past')
  t.equal((await client.closed).code, 1000)
})
