// Whenever a connection has to wait for its turn or for room, and however its burst ends, each
// message is handled once and in order. FUZZ_SEED repeats a round, and FUZZ_RUNS sets the rounds.
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { createProcedure, typed, type WebsockOptions } from '../../src/index.ts'
import { compressed } from '../helpers/compressed.ts'
import { connectManually } from '../helpers/manual-link.ts'
import { takeRandomTurns } from '../helpers/one-turn.ts'
import { FUZZ_SEED, pick, randomFrom, runs, type Random } from '../helpers/random.ts'
import { closeFrame, text } from '../helpers/raw.ts'
import { startUntyped } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const KINDS = ['message', 'serial', 'concurrent'] as const
type Kind = (typeof KINDS)[number]

const COUNT = 40
/** Three of these exceed the limit on inputs. */
const LARGE = Array.from({ length: 400 }, () => [])

function chooseOptions (random: Random): WebsockOptions {
  return {
    compress: true,
    maxMessageBytes: 2_000,
    maxMailboxBytes: 2_000,
    maxMailboxLength: pick(random, [2, 1024]),
    maxConcurrentCalls: pick(random, [1, 3, 64])
  }
}

function encode (random: Random, kind: Kind, number: number): Buffer {
  const input = { number, padding: pick(random, [[], LARGE]) }
  const message = kind === 'message' ? input : { $call: kind, ref: number, input }
  return pick(random, [text, compressed])(JSON.stringify(message))
}

for (let round = 0; round < runs(40).numRuns; round++) {
  const seed = FUZZ_SEED + round
  void t.test(`FUZZ_SEED=${seed} FUZZ_RUNS=1`, async (t) => {
    const random = randomFrom(seed)
    const handled: Record<Kind, number[]> = { message: [], serial: [], concurrent: [] }
    const pause = (): Promise<void> | undefined =>
      pick(random, [() => undefined, async () => {}, () => turn()])()
    const handle = (kind: Kind) => ({ number }: any): Promise<void> | undefined => {
      handled[kind].push(number)
      return pause()
    }
    const procedure = createProcedure()
    const input = typed()
    let ref: any
    let terminated = 0
    const { app, logs } = await startUntyped(t, {
      schema: { websocket: { receive: {}, send: {} } },
      websocketHandler: {
        init (_args, ws) { ref = ws.ref },
        ...random(2) === 0 ? { guard: pause } : {},
        handleIn: handle('message'),
        procedures: {
          serial: procedure.mutation({ input, handler: handle('serial') }),
          concurrent: procedure.mutation({ input, concurrent: true, handler: handle('concurrent') })
        },
        terminate () { terminated++ }
      }
    }, { websock: chooseOptions(random) })
    const offer = { 'Sec-WebSocket-Extensions': 'permessage-deflate' }
    const client = await connectManually(t, app, offer)
    takeRandomTurns(t, random, pick(random, [1, 3, 10]))

    const sent: Record<Kind, number[]> = { message: [], serial: [], concurrent: [] }
    const burst = Buffer.concat(Array.from({ length: COUNT }, (_none, number) => {
      const kind = pick(random, KINDS)
      sent[kind].push(number)
      return encode(random, kind, number)
    }))
    const ending = pick(random, ['close frame', 'FIN', 'reset', 'drain', 'replace'])
    // A replaced connection handles only what the server has read.
    const maxRead = ending === 'replace' ? Infinity : pick(random, [100, 5_000, Infinity])
    for (let at = 0; at < burst.length;) {
      const length = maxRead === Infinity ? burst.length : 1 + random(maxRead)
      client.write(burst.subarray(at, at += length))
      if (random(10) === 0) await turn()
    }
    for (let turns = random(10); turns > 0; turns--) await turn()

    if (ending === 'reset') client.reset()
    else if (ending === 'FIN') client.socket.end()
    else {
      if (ending === 'drain') void app.websock.drain()
      else if (ending === 'replace') t.equal(await ref.replace(), true)
      if (ending !== 'close frame') await until(() => client.closeCode !== undefined)
      client.socket.end(closeFrame(1000))
    }
    await until(() => terminated > 0)
    t.strictSame(handled, sent, `ended by ${ending}`)
    t.strictSame(logs, [])
  })
}
