import { text } from './bytes.ts'
import { isExpected, SERVED, type Case, type Endpoint } from './case.ts'
import { deflates } from './cases-deflate.ts'
import { endings } from './cases-endings.ts'
import { floods } from './cases-floods.ts'
import { frames } from './cases-frames.ts'
import { handshakes } from './cases-handshake.ts'
import { texts } from './cases-text.ts'
import { NotSupported, open, Peer, untilEchoes, type Address } from './peer.ts'

export const GROUPS: ReadonlyArray<readonly [title: string, cases: readonly Case[]]> = [
  ['Handshakes', handshakes],
  ['Frames', frames],
  ['Text', texts],
  ['Compression', deflates],
  ['Floods', floods],
  ['Closing', endings]
]

export interface Result {
  readonly name: string
  readonly received: string
  /** The time from the last step until everything had arrived. */
  readonly ms: number
  /** Set if the case failed: what was expected instead. */
  readonly wrong?: string
  readonly skipped?: true
}

export interface Target {
  readonly locate: (endpoint: Endpoint) => Address
  /** The largest growth of the server's memory, in MiB, since the last call. */
  readonly measureGrowth?: () => Promise<number>
}

const CONCURRENCY = 12

/** Runs light cases concurrently, then heavy ones alone. `onResult` is called in case order. */
export async function runSuite (
  cases: readonly Case[], target: Target, onResult: (result: Result, one: Case) => void
): Promise<Result[]> {
  const results: Array<Result | undefined> = cases.map(() => undefined)
  let reported = 0
  const run = async (i: number): Promise<void> => {
    results[i] = await runCase(cases[i] as Case, target)
    for (; results[reported] !== undefined; reported++) {
      onResult(results[reported] as Result, cases[reported] as Case)
    }
  }
  const light = [...cases.keys()].filter((i) => cases[i]?.alone !== true)
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    for (let i = light.shift(); i !== undefined; i = light.shift()) await run(i)
  }))
  for (const [i, one] of cases.entries()) if (one.alone === true) await run(i)
  return results as Result[]
}

async function runCase (one: Case, { locate, measureGrowth }: Target): Promise<Result> {
  const { name, expected, serverGrowsBelowMib: maxMib } = one
  if (maxMib !== undefined) await measureGrowth?.()
  const address = locate(one.to ?? 'echo')
  const peers = Array.from({ length: one.peers ?? 1 }, () => new Peer(address, one.habit))
  try {
    await Promise.all(peers.map((peer) => peer.perform(one.send)))
    const since = performance.now()
    await Promise.all(peers.map((peer) => peer.until(() => isExpected(peer.received, expected))))
    const ms = Math.round(performance.now() - since)
    const served = expected === SERVED && [await describeNext(locate('echo'))]
    const received = new Set(served || peers.map((peer) => peer.received))
    const wrong = [...received].every((each) => isExpected(each, expected)) ? [] : [expected]
    if (maxMib !== undefined && measureGrowth !== undefined) {
      const grown = await measureGrowth()
      received.add(`the server at ${Math.round(grown)} MiB over its start`)
      if (grown >= maxMib) wrong.push(`less than ${maxMib} MiB`)
    }
    const result = { name, received: [...received].join(', '), ms }
    return wrong.length === 0 ? result : { ...result, wrong: wrong.join(', ') }
  } catch (error) {
    if (!(error instanceof NotSupported)) throw error
    return { name, received: error.message, ms: 0, skipped: true }
  } finally {
    for (const peer of peers) peer.destroy()
  }
}

async function describeNext (address: Address): Promise<string> {
  const peer = new Peer(address)
  try {
    await peer.perform([open, text('still there'), untilEchoes(1)])
    return peer.received.startsWith('echo "still there"') ? SERVED : 'the next peer is not served'
  } finally {
    peer.destroy()
  }
}
