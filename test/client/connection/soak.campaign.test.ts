// Clients under random faults: reset and silent connections, a stalled server, sleep, no network.
// The server counts how often it handles each message. For a longer run:
// `CLIENT_SOAK_SECONDS=600 npx tap --timeout=700 test/client/connection/soak.campaign.test.ts`.
import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { moveClock, setGlobal } from '../../helpers/client/connect.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { FUZZ_SEED, pick, randomFrom } from '../../helpers/random.ts'
import { startServer } from '../../helpers/server.ts'
import { untilAnswered } from '../../helpers/until.ts'

const SECONDS = Number(process.env['CLIENT_SOAK_SECONDS'] ?? 20)
const CLIENTS = 5
/** The average time between two faults, for each client. */
const FAULT_EVERY_MS = 5000
const FAULTS = ['cut', 'silence', 'stall', 'sleep', 'offline'] as const

interface FromClient { event: 'ask' | 'tell', client: number, n: number, ref?: string }
interface FromServer { event: 'answer' | 'told' | 'tick', n: number, ref?: string | undefined }

const TITLE = 'delivers at most once and reports every other message under random faults'
void t.test(TITLE, { timeout: (SECONDS + 60) * 1000 }, async (t) => {
  /** How often each message of each client was handled. */
  const ran = new Map<string, number>()
  let ticks = 0
  const { port } = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: typed<FromClient>(), send: typed<FromServer>() } },
    websocketHandler: {
      handleIn ({ event, client, n, ref }, _state, ws) {
        ran.set(`${client} ${n}`, (ran.get(`${client} ${n}`) ?? 0) + 1)
        // Each message of the server has its own number.
        const answer = event === 'ask' ? { event: 'answer', n, ref } : { event: 'told', n }
        return ws.push([{ event: 'tick', n: ticks++ }, answer as FromServer])
      }
    }
  }), { websock: { checkOrigin: false } })

  const totals: Record<string, number> = {}
  const count = (what: string): void => { totals[what] = (totals[what] ?? 0) + 1 }
  const pass = moveClock(t)
  let offline = 0
  setGlobal(t, 'navigator', { get onLine () { return offline === 0 } })
  const until = performance.now() + SECONDS * 1000

  const runClient = async (id: number): Promise<void> => {
    // One proxy for each client, so that their faults are independent.
    const proxy = await startProxy(t, port)
    const seen = new Set<number>()
    const answered = new Set<number>()
    /** What the client has reported for each message: `sent`, `dropped` … */
    const fates = new Map<number, string>()
    const policy = (['drop-oldest', 'drop-newest', 'refuse'] as const)[id % 3] ?? 'refuse'
    const url = `ws://127.0.0.1:${proxy.port}/`
    const client = connect<{ send: FromClient, receive: FromServer }>(url, {
      WebSocket,
      firstWaitMs: 200,
      maxWaitMs: 1000,
      connectTimeoutMs: 2000,
      ping: { intervalMs: 500, timeoutMs: 1000 },
      queue: { maxMessages: 10, policy },
      onDrop: ({ n }) => { fates.set(n, 'dropped'); count('dropped') },
      onLost: ({ n }) => { fates.set(n, 'lost'); count('lost') },
      onError: (error) => t.error(error)
    })
    client.on('tick', ({ n }) => {
      if (seen.has(n)) t.fail(`message ${n} came twice`)
      seen.add(n)
    })
    client.subscribe(({ status }) => count(status))
    // The pauses between messages have their own generator, because their number varies.
    const random = randomFrom(FUZZ_SEED + id)
    const randomPause = randomFrom(random(2 ** 31))
    const faults = {
      cut: async () => proxy.cut(),
      silence: async () => proxy.blackHole(),
      async stall () {
        const resume = proxy.pause()
        // About as long as the client waits for the answer to a ping.
        await later(random(1500))
        resume()
      },
      async sleep () {
        for (const since = performance.now(); performance.now() < since + 300;);
        pass(8 * 3_600_000)
        // The connection may have survived.
        if (random(2) === 0) proxy.cut()
      },
      async offline () {
        offline++
        proxy.isClosed = true
        proxy.cut()
        await later(1000)
        proxy.isClosed = false
        offline--
      }
    }
    const cutting = (async () => {
      while (performance.now() < until) {
        const waitMs = -Math.log(1 - random(1000) / 1000) * FAULT_EVERY_MS
        await later(Math.min(waitMs, Math.max(0, until - performance.now())))
        const fault = pick(random, FAULTS)
        count(fault)
        await faults[fault]()
      }
    })()
    const requests: Array<Promise<void>> = []
    const ask = async (n: number): Promise<void> => {
      try {
        const answer = await client.request({ event: 'ask', client: id, n }, { timeoutMs: 5000 })
        if (answer.n !== n || answered.has(n)) t.fail(`answer ${answer.n} to ${n}`)
        answered.add(n)
        count('resolved')
      } catch (error) {
        count('rejected')
        if (!(error as { sent: boolean }).sent) fates.set(n, 'dropped')
      }
    }
    for (let n = 0; performance.now() < until; n++) {
      if (n % 2 === 0) requests.push(ask(n))
      else {
        const result = client.send({ event: 'tell', client: id, n })
        count(result)
        // `onDrop` may have been called for this message within `send`.
        if (!fates.has(n)) fates.set(n, result)
      }
      await later(randomPause(20))
    }
    await Promise.all([...requests, cutting])
    t.not(client.getSnapshot().status, 'closed', 'no client has given up')
    client.close()
    const unexplained = (): unknown[] => [...fates].filter(([n, fate]) =>
      /sent|queued/.test(fate) && !ran.has(`${id} ${n}`))
    // After a close, the client waits up to 30 s for its final receipt.
    await untilAnswered(async () => unexplained(), ({ length }) => length === 0, 40_000)
    const lost = [...answered].filter((n) => ran.get(`${id} ${n}`) !== 1)
    t.strictSame(lost, [], 'resolved requests that did not run once')
    const wrong = [...fates].filter(([n, fate]) =>
      /refused|dropped/.test(fate) && ran.has(`${id} ${n}`))
    t.strictSame(wrong, [], 'messages that were reported and ran')
  }
  await Promise.all(Array.from({ length: CLIENTS }, (_, id) => runClient(id)))

  t.comment(`seed ${FUZZ_SEED}: ${JSON.stringify(totals)}`)
  t.strictSame([...ran].filter(([, times]) => times !== 1), [], 'each message was handled once')
  const { resolved = 0, rejected = 0, queued = 0, open = 0 } = totals
  const faults = FAULTS.reduce((sum, fault) => sum + (totals[fault] ?? 0), 0)
  t.ok(faults >= (SECONDS / FAULT_EVERY_MS) * 1000, `${faults} faults`)
  t.ok(open > CLIENTS, 'the clients have reconnected')
  t.ok(resolved > rejected)
  t.ok(queued > 0)
})
