import t, { type Test } from 'tap'
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises'
import { connect, type Client } from '../helpers/client.ts'
import { cut, mutateFrame, mutateHandshake } from '../helpers/fuzz.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../helpers/random.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { until, watchProcess } from '../helpers/until.ts'

// `FUZZ_INPUTS=200000` sets the number of trials. `FUZZ_TRIAL=1234` starts at trial 1234.
const INPUTS = Number(process.env.FUZZ_INPUTS ?? (CAMPAIGN ? 20_000 : 500))
const FIRST = Number(process.env.FUZZ_TRIAL ?? 0)
const CONCURRENCY = 64

/** The acceptable status codes. `none` means that the client disconnected mid-request. */
const KNOWN = new Set([
  '101', '100', '200', '400', '403', '404', '405', '417', '426', '431', 'none'
])

t.setTimeout(280_000)

/** Starts an echo server that records the handler's calls for each connection. */
async function startTarget (t: Test): Promise<TestServer & { calls: Map<string, string[]> }> {
  const calls = new Map<string, string[]>()
  const note = ({ id }: { id: string }, call: string): void => {
    calls.set(id, [...calls.get(id) ?? [], call])
  }
  const server = await startServer(t, (app) => {
    for (const path of ['/', '/hooks']) {
      app.get(path, {
        ...path === '/hooks' && { preValidation: async () => { await turn() } },
        websocketOptions: { maxMessageBytes: 64 * 1024 },
        websocketHandler: {
          init: (_args, ws) => { note(ws, 'init') },
          handleIn: (message, _state, ws) => {
            if (calls.get(ws.id)?.includes('terminate')) note(ws, 'late')
            const answer = ws.push(message)
            return message.data.length % 7 === 0 ? turn().then(() => answer) : answer
          },
          terminate: (_reason, _state, ws) => { note(ws, 'terminate') }
        }
      })
    }
    app.get('/plain', async () => 'hello')
  }, { level: 'silent', websock: { closeTimeoutMs: 100 } })
  return { ...server, calls }
}

/** Builds a mutated handshake, or a valid one followed by mutated frames. */
function build (random: Random): Buffer {
  return random(3) === 0
    ? mutateHandshake(random)
    : Buffer.concat([
      Buffer.from(handshake(pick(random, ['/', '/hooks']))),
      ...Array.from({ length: 1 + random(9) }, () => mutateFrame(random))
    ])
}

/** Sends random bytes on a new connection. Returns the HTTP status or the close code. */
async function attack (t: Teardown, port: number, random: Random): Promise<string> {
  const client = await connectRaw(t, port)
  const bytes = build(random)
  for (const piece of cut(random, bytes, 1 + random(4))) {
    client.write(piece)
    if (random(2) === 0) await turn()
  }
  if (random(5) === 0) client.socket.resetAndDestroy()
  else client.socket.end()
  const sent = JSON.stringify(bytes.toString('latin1').slice(0, 1000))
  // A server that rejects the request without reading all of it ends TCP with a reset.
  const timeout = delay(60_000, 'timeout', { ref: false })
  if (await Promise.race([client.ended, timeout]) === 'timeout') {
    throw new Error(`TCP does not end after ${sent}`)
  }
  const status = client.size === 0 ? 'none' : String(client.status)
  if (!KNOWN.has(status)) throw new Error(`${client.text.slice(0, 300)} for ${sent}`)
  const close = status === '101' && client.frames().find(({ opcode }) => opcode === 8)
  return close && close.payload.length > 1 ? `${close.payload.readUInt16BE()}` : status
}

async function runBystander (bystander: Client, isOver: () => boolean): Promise<void> {
  for (let n = 0; !isOver(); n++) {
    bystander.send(`${n}`)
    const data = await bystander.next()
    if (data !== `${n}`) throw new Error(`the bystander got ${String(data)} for ${n}`)
    for (let i = 0; i < 10; i++) await turn()
  }
}

void t.test('random bytes affect only their own connection', async (t) => {
  const faults = watchProcess(t, 'unhandledRejection', 'uncaughtExceptionMonitor')
  const { app, port, url, calls } = await startTarget(t)
  const bystander = await connect(t, url('/'))
  const answers: Record<string, number> = {}
  let next = FIRST
  let working = CONCURRENCY
  const work = async (): Promise<void> => {
    while (next < FIRST + INPUTS) {
      const n = next++
      const cleanups: Array<() => unknown> = []
      const own = { teardown: (cleanup: () => unknown) => { cleanups.push(cleanup) } }
      const answer = await attack(own, port, randomFrom(FUZZ_SEED * 31 + n)).catch((cause) => {
        throw new Error(`FUZZ_SEED=${FUZZ_SEED} FUZZ_TRIAL=${n}: ${String(cause)}`, { cause })
      })
      answers[answer] = (answers[answer] ?? 0) + 1
      for (const cleanup of cleanups) cleanup()
    }
    working--
  }
  await Promise.all([
    runBystander(bystander, () => working === 0), ...Array.from({ length: CONCURRENCY }, work)
  ])
  await until(() => app.websock.connections.size === 1, 'the bystander is the only one left')
  await until(async () => await new Promise((resolve) =>
    app.server.getConnections((_error, count) => resolve(count === 1))), 'a socket is left')
  t.equal(await bystander.ask('last'), 'last')
  await app.close()
  t.equal((await bystander.closed).code, 1012)
  t.strictSame([...new Set([...calls.values()].map(String))], ['init,terminate'], 'callbacks')
  t.strictSame(faults, [])
  const kinds = ['101', '400', '403', '404', '426', '1002', '1007', '1009']
  t.strictSame(kinds.filter((one) => !answers[one]), [], 'each kind of rejection occurred')
  t.equal(answers['1011'], undefined, 'the handler did not fail')
  t.comment(`seed ${FUZZ_SEED}: ${INPUTS} inputs, answers ${JSON.stringify(answers)}`)
})
