import t, { type Test } from 'tap'
import {
  LIMITS, perform, startServers, type Kind, type Outcome, type Script
} from '../helpers/differential.ts'
import { hasInvalidText, readFrame } from '../helpers/frames.ts'
import { buildScript } from '../helpers/fuzz.ts'
import { disableTurns } from '../helpers/one-turn.ts'
import { FUZZ_SEED, randomFrom } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { HTTPS } from '../helpers/server.ts'

/*
 * Sends random streams in random pieces to a server of this library and to a server of ws. Both
 * run the same handler, and must produce the same calls, close reason and output bytes.
 * Intended differences:
 *
 * - A protocol error in the packet of the FIN (`hasty`): this library sends a close frame with the
 *   code, ws sends none.
 * - A peer that reads nothing and sends more than `maxMessageBytes` after the close frame of the
 *   server (`stuck`): this library disconnects it, so it gets only the first part of the bytes
 *   that ws sends.
 * - A socket that fails (`rough`): the sent bytes are not compared.
 * - A reset directly behind the last packets: this library also handles what the kernel still
 *   holds when a write fails, ws loses it. If that has only a close frame or an error, it must be
 *   the one that ws reports without the reset.
 * - Invalid UTF-8 in an unfinished text: this library closes at the first invalid byte, ws reads on
 *   and may find control frames, another error or the end first.
 * - A handler that closes the socket while a rejected frame waits for its turn: this library
 *   reports the frame, ws the closed socket.
 */

// `FUZZ_TRIAL=1234` repeats trial 1234. `DIFFERENTIAL_TRIALS=10000` sets the number of trials.
const TRIALS = Number(process.env.DIFFERENTIAL_TRIALS ?? (CAMPAIGN ? 2000 : 100))
const ONLY = process.env.FUZZ_TRIAL
const CONCURRENCY = 32

t.setTimeout(Math.max(300_000, TRIALS * 240))

for (const [name, trials, tls] of [['TCP', TRIALS], ['TLS', TRIALS / 4, HTTPS]] as const) {
  void t.test(`random streams over ${name} give the same results as with ws`, async (t) => {
    disableTurns(t)
    const servers = await startServers(t, tls)
    const counts = { trials: 0, seen: 0, bytes: 0 }
    const ends: Record<string, number> = {}
    const failed: number[] = []
    let next = Number(ONLY ?? 0)
    const last = ONLY === undefined ? trials : next + 1
    const work = async (): Promise<void> => {
      while (next < last && failed.length < 5) {
        const n = next++
        const cleanups: Array<() => unknown> = []
        const own = { teardown: (cleanup: () => unknown) => { cleanups.push(cleanup) } }
        try {
          const script = buildScript(randomFrom(FUZZ_SEED * 31 + n), tls !== undefined)
          const run = (kind: Kind) => perform(own, servers, script, `${n}`, kind)
          const [ours, ws] = await Promise.all([run('ours'), run('ws')])
          counts.trials++
          counts.seen += ws.seen.length
          counts.bytes += ws.wire.length
          const end = ws.ended.join().slice(0, 11)
          ends[end] = (ends[end] ?? 0) + 1
          if (agrees(ours, ws, script)) continue
          if (mayHaveLostInput(ours, ws, script)) {
            if (ours.seen.length > ws.seen.length) continue
            const withoutReset = { ...script, rough: undefined }
            const complete = await perform(own, servers, withoutReset, `${n}`, 'ws')
            if (agrees(ours, complete, script)) continue
          }
          failed.push(n)
          reportDifference(t, n, ours, ws)
        } catch (error) {
          failed.push(n)
          t.fail(`FUZZ_SEED=${FUZZ_SEED} FUZZ_TRIAL=${n}: ${String(error)}`)
        } finally {
          for (const cleanup of cleanups) cleanup()
        }
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, work))
    t.strictSame(failed, [])
    t.comment(`seed ${FUZZ_SEED}: ${JSON.stringify(counts)}, ends ${JSON.stringify(ends)}`)
  })
}

function agrees (ours: Outcome, ws: Outcome, script: Script): boolean {
  if (isRejectedEarlier(ours, ws, script) || isClosedBeforeItsTurn(ours, ws, script)) return true
  return sentSameBytes(ours, ws, script) &&
    JSON.stringify([ours.seen, ours.ended]) === JSON.stringify([ws.seen, ws.ended])
}

/** True when ws has read past the invalid byte at which this library closed. */
function isRejectedEarlier (ours: Outcome, ws: Outcome, script: Script): boolean {
  if (ours.ended.join() !== 'error 1007') return false
  if (!hasInvalidText(Buffer.concat(script.chunks))) return false
  if (ours.seen.join() !== ws.seen.slice(0, ours.seen.length).join()) return false
  // No message can end behind the invalid one.
  const later = ws.seen.slice(ours.seen.length)
  if (!later.every((line) => /^p[io]ng /.test(line))) return false
  if (ws.ended.join() === 'error 1007') return later.length > 0
  return /^(error 100[29]|remote 1006 )$/.test(ws.ended.join())
}

/** True when both have handled the same frames, of which one has closed the socket. */
function isClosedBeforeItsTurn (ours: Outcome, ws: Outcome, { rough }: Script): boolean {
  return rough === 'handler' && ours.seen.some((line) => /^(text|binary) [DE]/.test(line)) &&
    ours.seen.join() === ws.seen.join() &&
    /^error 100[279]$/.test(ours.ended.join()) && ws.ended.join() === 'remote 1006 '
}

/** True when a reset may have cost ws the last frames, and this library has all the others. */
function mayHaveLostInput (ours: Outcome, ws: Outcome, { hasty, rough }: Script): boolean {
  if (!hasty || rough !== 'reset' || ws.ended.join() !== 'remote 1006 ') return false
  return ws.seen.every((line, i) => line === ours.seen[i])
}

/** True for the same sent bytes, except for the intended differences. */
function sentSameBytes (ours: Outcome, ws: Outcome, script: Script): boolean {
  const { chunks, hasty, rough, small, stuck } = script
  if (rough !== undefined) return true
  const [own, other] = [frames(ours), frames(ws)]
  const rest = own.subarray(other.length)
  if (own.length < other.length) {
    const canExceedLimit = Buffer.concat(chunks).length > LIMITS[small ? 'small' : 'large']
    const hasClosed = describeFrames(ws.wire).some((frame) => frame.startsWith('8 '))
    return stuck && hasClosed && canExceedLimit && other.subarray(0, own.length).equals(own)
  }
  if (!own.subarray(0, other.length).equals(other)) return false
  return rest.length === 0 || (hasty && ours.ended.join() === `error ${codeOfClose(rest)}`)
}

/** Returns the close code if the bytes are exactly one close frame without a reason. */
function codeOfClose (bytes: Buffer): number | undefined {
  return bytes.length === 4 && bytes.readUInt16BE() === 0x8802 ? bytes.readUInt16BE(2) : undefined
}

const frames = ({ wire }: Outcome): Buffer => wire.subarray(wire.indexOf('\r\n\r\n') + 4)

function reportDifference (t: Test, n: number, ours: Outcome, ws: Outcome): void {
  const list = ({ seen, ended, wire }: Outcome): string[] =>
    [...seen, ...ended, '', ...describeFrames(wire), `${wire.length}`].map((line) =>
      line.length > 60 ? `${line.slice(0, 60)}… ${line.length}` : line
    )
  const [left, right] = [list(ours), list(ws)]
  const from = Math.max(0, left.findIndex((line, i) => line !== right[i]) - 2)
  t.strictSame(
    left.slice(from, from + 8),
    right.slice(from, from + 8),
    `FUZZ_SEED=${FUZZ_SEED} FUZZ_TRIAL=${n}`
  )
  t.ok(frames(ours).equals(frames(ws)), `the sent bytes, FUZZ_SEED=${FUZZ_SEED} FUZZ_TRIAL=${n}`)
}

function describeFrames (wire: Buffer): string[] {
  const list: string[] = []
  for (let at = wire.indexOf('\r\n\r\n') + 4; ;) {
    const frame = readFrame(wire, at)
    if (typeof frame === 'number') return list
    list.push(`${frame.opcode} ${frame.payload.toString('latin1')}`)
    at += frame.size
  }
}
