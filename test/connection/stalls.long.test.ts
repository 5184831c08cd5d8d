import { mock } from 'node:test'
import { setTimeout as work } from 'node:timers/promises'
import t from 'tap'
import { EventLoop } from '../../src/server/event-loop.ts'
import { ProgressTimeout } from '../../src/server/transport/progress.ts'
import { connect } from '../helpers/client.ts'
import { openRaw, text } from '../helpers/raw.ts'
import { echo, startRoute, startServer, type Handler } from '../helpers/server.ts'

/** Blocks the event loop of the server, and of its clients. */
function blockEventLoop (): void {
  const until = performance.now() + 2000
  while (performance.now() < until);
}

void t.test('the burst after an event loop stall is within the rate limit', async (t) => {
  for (const over of ['close', 'wait'] as const) {
    const { port } = await startRoute(t, echo, {
      rateLimit: { messages: 20, intervalMs: 1000, over }
    })
    const raw = await openRaw(t, port)
    raw.write(Buffer.concat(Array.from({ length: 35 }, () => text('x'))))
    blockEventLoop()
    const from = performance.now()
    await raw.until((client) => client.frames().length === 35)
    t.ok(performance.now() - from < 700, 'they are not delayed')
    raw.write(Buffer.concat(Array.from({ length: 60 }, () => text('x'))))
    if (over === 'close') {
      await raw.until((client) => client.frames().some(({ opcode }) => opcode === 8))
      t.pass('later the limit applies')
    }
  }
})

void t.test('an event loop stall does not count towards hook or init timeouts', async (t) => {
  const twice = async (): Promise<void> => {
    await work(100)
    await work(100)
  }
  const websocketHandler: Handler = { init: (_args, ws) => ws.push('hi') }
  const { url } = await startServer(t, (app) => {
    app.get('/hook', { preValidation: twice, websocketHandler })
    app.get('/init', { websocketHandler: { init: (_, ws) => twice().then(() => ws.push('hi')) } })
  }, { websock: { upgradeTimeoutMs: 1000, initTimeoutMs: 1000 } })
  for (const path of ['/hook', '/init']) {
    const connecting = connect(t, url(path))
    await work(50)
    blockEventLoop()
    t.equal(await (await connecting).next(), 'hi', path)
  }
})

void t.test('progress extends a timeout only up to its maximum', async (t) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.teardown(() => mock.timers.reset())
  const loop = new EventLoop()
  loop.now = () => Date.now()
  let bytesTaken = 0
  const sending = { get bytesTaken () { return bytesTaken++ } }
  let timedOutAt: number | undefined
  const timeout = new ProgressTimeout(sending, loop, 5, 50, () => { timedOutAt = Date.now() })
  t.teardown(() => timeout.stop())
  for (let ms = 0; ms < 100; ms++) mock.timers.tick(1)
  t.equal(timedOutAt, 50)
})
