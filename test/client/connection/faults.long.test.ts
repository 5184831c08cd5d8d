// The same client, in Node over ws and in Chromium, against servers and networks that fail.
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import * as library from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { findFreePort } from '../../helpers/brokers.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { serve, startScripted, type Message } from '../../helpers/client/connect.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startUntyped, type Teardown, type UntypedRoute } from '../../helpers/server.ts'
import { startServerProcess } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'
import { idleProxy } from './proxies.ts'

interface Plan {
  readonly url: string
  /** The number of answers to wait for, and the pause after each. */
  readonly answers: number
  readonly pauseMs?: number
  /** Counts only the answers after a connection has ended, however late the test ends it. */
  readonly awaitsEnd?: boolean
  readonly pingMs?: number
  /** A URL that returns a fresh token for each attempt. */
  readonly tokens?: string
  /** A close code after which `shouldReconnect` returns true. */
  readonly retryCode?: number
  /**
   * A fault after the first answer. `sleep`: nothing runs for a moment, and the clock jumps a night
   * ahead. `offline`: there is no network for 12 attempts.
   */
  readonly fault?: 'sleep' | 'offline'
}

/** The numbers of the answered requests, the codes of the failed ones, and the closes. */
type Outcome = Awaited<ReturnType<typeof converse>>
type Run = (plan: Plan) => Promise<Outcome>

// Runs in a page too, so it must not refer to variables outside.
async function converse (
  lib: typeof library, plan: Plan, WebSocket?: library.WebSocketConstructor
) {
  const { url, tokens, pingMs, retryCode, fault } = plan
  const outcome = {
    answered: [] as number[],
    failed: [] as string[],
    ends: [] as Array<{ code: number, reason: string }>,
    errors: [] as string[],
    closed: false
  }
  const client = lib.connect<{
    send: { event: string, n: number, ref?: string }
    receive: { event: string, n: number, ref: string }
  }>(async ({ signal }) =>
    tokens ? `${url}?token=${await (await fetch(tokens, { signal })).text()}` : url, {
    ...WebSocket && { WebSocket },
    ...pingMs && {
      ping: { message: () => ({ event: 'ask', n: -1 }), intervalMs: pingMs, timeoutMs: 2500 }
    },
    ...retryCode && { shouldReconnect: ({ code }) => code < 4000 || code === retryCode },
    firstWaitMs: 20,
    maxWaitMs: 100,
    connectTimeoutMs: 20_000,
    giveUp: { attempts: fault === undefined ? 1000 : 3 },
    onError: (error) => { outcome.errors.push((error as { code?: string }).code ?? String(error)) }
  })
  client.subscribe((state) => {
    if ('code' in state) outcome.ends.push({ code: state.code, reason: state.reason })
    outcome.closed = state.status === 'closed'
  })
  const { navigator } = globalThis as { navigator?: unknown }
  const setNavigator = (value: unknown): void => {
    Object.defineProperty(globalThis, 'navigator', { value, configurable: true })
  }
  const { now } = Date
  const end = performance.now() + 60_000
  const shouldContinue = (): boolean =>
    outcome.answered.length < plan.answers && !outcome.closed && performance.now() < end
  for (let n = 0; shouldContinue(); n++) {
    if (n === 1 && fault === 'sleep') {
      for (const since = performance.now(); performance.now() < since + 500;);
      Date.now = () => now() + 8 * 3_600_000
    }
    if (n === 1 && fault === 'offline') {
      let attempts = 0
      setNavigator({ onLine: false })
      client.subscribe(({ status }) => {
        if (status === 'connecting' && ++attempts > 12) setNavigator(navigator)
      })
    }
    try {
      outcome.answered.push((await client.request({ event: 'ask', n }, { timeoutMs: 20_000 })).n)
    } catch (error) {
      outcome.failed.push((error as { code: string }).code)
    }
    if (plan.awaitsEnd === true && outcome.ends.length === 0) outcome.answered.length = 0
    await new Promise((resolve) => setTimeout(resolve, plan.pauseMs ?? 10))
  }
  const { closed } = outcome
  client.close()
  Date.now = now
  return { ...outcome, closed }
}

const runInNode: Run = (plan) => converse(library, plan, WebSocket)

/** Opens a page that has only the built client. */
async function openRunner (t: Teardown): Promise<Run> {
  const client = await readFile(join(import.meta.dirname, '../../../dist/client/index.mjs'))
  const url = await serve(t, (request, response) => {
    const isClient = request.url === '/client.js'
    response.setHeader('content-type', isClient ? 'text/javascript' : 'text/html')
      .end(isClient ? client : '<!doctype html><link rel="icon" href="data:,">')
  })
  const { page } = await openPage(t, url)
  const source = converse.toString()
  return (plan) => page.evaluate(async ({ source, plan }) => {
    const lib: unknown = await import(String('/client.js'))
    // eslint-disable-next-line no-new-func -- runs in the page
    const run = new Function(`return ${source}`)() as (lib: unknown, plan: Plan) => Promise<Outcome>
    return run(lib, plan)
  }, { source, plan })
}

/** Checks that each answered request was received, and none twice. */
function checkOnce (t: Test, { answered }: Outcome, received: readonly Message[]): void {
  const ran = received.filter(({ n }) => n !== -1).map(({ n }) => n)
  t.equal(new Set(ran).size, ran.length, 'nothing was sent twice')
  t.equal(new Set(answered).size, answered.length)
  t.ok(answered.every((n) => ran.includes(n)), 'each answered request was received')
}

const cases: Record<string, (t: Test, run: Run) => Promise<void>> = {
  async 'reconnects after the server is killed and restarted' (t, run) {
    const port = await findFreePort()
    const start = () => startServerProcess(t, 'client-server.js', [], { PORT: String(port) })
    const server = await start()
    const outcome = run({ url: `ws://127.0.0.1:${port}/ask`, answers: 20, awaitsEnd: true })
    await server.next('asked')
    server.child.kill('SIGKILL')
    await server.exited
    await start()
    t.match(await outcome, { answered: { length: 20 }, ends: [{ code: 1006 }] })
  },

  async 'detects by a ping that the server has stopped reading' (t, run) {
    const server = await startScripted(t, ({ socket, index }) => {
      if (index > 0) return
      // The server stops reading, and TCP stays open.
      socket.once('message', () => (socket as WebSocket & { _socket: Socket })._socket.pause())
    })
    const outcome = await run({ url: server.url, answers: 5, pingMs: 100 })
    const ends = [{ code: 1006, reason: 'no answer' }]
    t.match(outcome, { answered: { length: 5 }, ends, failed: ['lost'] })
    checkOnce(t, outcome, server.received)
  },

  async 'reconnects when the server process is frozen' (t, run) {
    const server = await startServerProcess(t, 'client-server.js')
    const proxy = await startProxy(t, server.port)
    const url = `ws://127.0.0.1:${proxy.port}/ask`
    const outcome = run({ url, answers: 20, awaitsEnd: true, pingMs: 100 })
    await server.next('asked')
    server.child.kill('SIGSTOP')
    // The client has dropped its first connection, which the frozen server has not noticed.
    await until(() => proxy.connections === 2)
    server.child.kill('SIGCONT')
    t.match(await outcome, { answered: { length: 20 }, ends: [{ reason: 'no answer' }] })
  },

  async 'reconnects after the computer has slept for a night' (t, run) {
    const server = await startScripted(t)
    const outcome = await run({ url: server.url, answers: 20, pingMs: 100, fault: 'sleep' })
    t.match(outcome, { answered: { length: 20 }, ends: [{ reason: 'asleep' }], closed: false })
    t.equal(server.upgrades, 2)
    checkOnce(t, outcome, server.received)
  },

  async 'does not give up while the computer is offline' (t, run) {
    const server = await startScripted(t, ({ socket, index }) => {
      // The first response has been sent by now.
      if (index === 0) socket.once('message', () => socket.close(1012))
    }, (socket, index) => {
      const refuse = index > 0 && index < 12
      if (refuse) socket.destroy()
      return refuse
    })
    const outcome = await run({ url: server.url, answers: 20, fault: 'offline' })
    t.match(outcome, { answered: { length: 20 }, closed: false })
    t.ok(server.upgrades >= 13)
    checkOnce(t, outcome, server.received)
  },

  async 'reconnects when the server drains and is replaced' (t, run) {
    const received: Message[] = []
    let asked = (): void => {}
    const enough = new Promise<void>((resolve) => { asked = resolve })
    const route: UntypedRoute = {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        handleIn (message, _state, ws) {
          if (received.push(message) === 5) asked()
          return ws.push({ ...message, event: 'answer' })
        }
      }
    }
    const port = await findFreePort()
    const options = { websock: { checkOrigin: false }, level: 'silent', port } as const
    const { app: first } = await startUntyped(t, route, options)
    const outcome = run({ url: `ws://127.0.0.1:${port}/`, answers: 20 })
    await enough
    t.equal(await first.websock.drain(), 0)
    const headers = { connection: 'close' }
    t.equal((await fetch(`http://127.0.0.1:${port}/`, { headers })).status, 426)
    await first.close()
    await startUntyped(t, route, options)
    const ended = await outcome
    t.match(ended, { answered: { length: 20 }, ends: [{ code: 1012 }] })
    checkOnce(t, ended, received)
  },

  async 'reconnects when a proxy drops the idle connection' (t, run) {
    const server = await startScripted(t)
    const { port } = await idleProxy(t, server.port, 800)
    const url = `ws://127.0.0.1:${port}/`
    const cut = await run({ url, answers: 1, awaitsEnd: true, pauseMs: 1200 })
    t.match(cut, { answered: { length: 1 }, ends: [{ code: 1006 }] })
    checkOnce(t, cut, server.received)
  },

  async 'pings keep a proxy from dropping the connection' (t, run) {
    const server = await startScripted(t)
    // A long limit, because the connection is also idle while the client's process is blocked.
    const { port } = await idleProxy(t, server.port, 3000)
    const url = `ws://127.0.0.1:${port}/`
    const kept = await run({ url, answers: 2, pauseMs: 3500, pingMs: 50 })
    t.equal(kept.answered.length, 2)
    t.strictSame(kept.failed, [])
    t.equal(server.upgrades, 1)
  },

  async 'fetches a fresh token when the old one expires' (t, run) {
    const expired = new Set<string | null>()
    const tokenOf = (url = ''): string | null => new URL(url, 'http://x').searchParams.get('token')
    const server = await startScripted(t, ({ socket, request }) => {
      let count = 0
      socket.on('message', () => {
        if (++count < 3) return
        expired.add(tokenOf(request.url))
        socket.close(4401, 'expired')
      })
    }, (socket, _index, request) => {
      const refuse = expired.has(tokenOf(request.url))
      if (refuse) socket.end('HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n')
      return refuse
    })
    let given = 0
    const tokens = await serve(t, (_request, response) => {
      // Some requests fail, and some return an expired token.
      if (++given % 3 === 2) return response.destroy()
      response.setHeader('access-control-allow-origin', '*')
        .end(given % 3 === 1 && given > 1 ? '1' : String(given))
    })
    const outcome = await run({ url: server.url, tokens, retryCode: 4401, answers: 8 })
    t.equal(outcome.answered.length, 8)
    t.ok(outcome.ends.some(({ code, reason }) => code === 4401 && reason === 'expired'))
    t.ok(outcome.ends.some(({ code }) => code === 1006))
    t.not(outcome.closed, true)
    checkOnce(t, outcome, server.received)
    const without = await run({ url: server.url, tokens, answers: 8 })
    t.match(without, { closed: true, ends: { length: Number } }, 'without shouldReconnect')
  },

  async 'reports undecodable messages and stays connected' (t, run) {
    const server = await startScripted(t, ({ socket }) => socket.on('message', () => {
      for (const text of [
        '', '{', 'undefined', '[1', '"\u2028', 'null', '0', '[]', '{"event":{}}', '{"ref":{}}',
        '{"__proto__":{"ref":1}}', '{"ref":"constructor","event":"constructor"}'
      ]) socket.send(text)
      socket.send(Buffer.from('{"event":"answer"}'))
    }))
    const outcome = await run({ url: server.url, answers: 3 })
    t.strictSame(outcome.answered, [0, 1, 2])
    t.strictSame(outcome.failed, [])
    t.strictSame(outcome.ends.map(({ code }) => code), [1000])
    t.ok(outcome.errors.length >= 12 && outcome.errors.every((code) => code === 'undecodable'))
  },

  async 'reconnects after each kind of invalid frame' (t, run) {
    const bad = [
      [0x83, 0], // a reserved opcode
      [0xc1, 1, 0x31], // a reserved bit
      [0x81, 2, 0xc3, 0x28], // invalid UTF-8
      [0x89, 126, 0, 126], // a ping that is too long
      [0x88, 1, 3], // half a close code
      [0x88, 2, 3, 0xed], // 1005, which is never sent
      [0x80, 0], // a continuation without a message
      [0x81, 0x81, 0, 0, 0, 0, 0x31], // masked
      [0x81, 127, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff] // longer than 2 ** 63 bytes
    ]
    const server = await startScripted(t, ({ socket, index }) => {
      const { _socket: raw } = socket as WebSocket & { _socket: Socket }
      socket.once('message', () => { if (bad[index]) raw.write(Buffer.from(bad[index])) })
    })
    const outcome = await run({ url: server.url, answers: bad.length + 3 })
    t.equal(outcome.answered.length, bad.length + 3)
    t.equal(server.upgrades, bad.length + 1, 'each bad frame ended its connection')
    checkOnce(t, outcome, server.received)
  }
}

// Each case has its own servers.
t.jobs = 2

void t.test('in Node, over ws', async (t) => {
  for (const [name, run] of Object.entries(cases)) await t.test(name, (t) => run(t, runInNode))
})

const skip = skipWithout('chromium')

void t.test('in Chromium', { skip, timeout: 180_000 }, async (t) => {
  const run = await openRunner(t)
  for (const [name, test] of Object.entries(cases)) await t.test(name, (t) => test(t, run))
})
