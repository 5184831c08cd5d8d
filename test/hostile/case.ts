import type { Peer, Step } from './peer.ts'

/**
 * The server configuration that a case runs against.
 *
 * - `echo`: the default limits.
 * - `deflate`: with permessage-deflate.
 * - `hasty`: timeouts of 500 ms.
 * - `slow`: with a hook that takes 200 ms.
 * - `stuck`: with a hook that never finishes.
 */
export type Endpoint = 'echo' | 'deflate' | 'hasty' | 'slow' | 'stuck'

export const ENDPOINTS: readonly Endpoint[] = ['echo', 'deflate', 'hasty', 'slow', 'stuck']

interface Options {
  readonly to?: Endpoint
  readonly peers?: number
  /** True for a heavy case: no other case runs at the same time. */
  readonly alone?: true
  readonly habit?: Peer['habit']
  /** The limit on the growth of the server's RSS, if the server reports it. */
  readonly serverGrowsBelowMib?: number
}

export interface Case extends Options {
  readonly name: string
  readonly send: readonly Step[]
  /** The expected value of `Peer.received` for each peer. `…` is a wildcard. */
  readonly expected: string
  /** The RFC section or other reason for the expectation. */
  readonly why: string
}

/** As an expectation, means that a new peer is served normally after the case. */
export const SERVED = 'the next peer is served'

type Row = readonly [name: string, send: Step | readonly Step[], why: string, options?: Options]

/** Builds cases from a table whose keys are the expected results. */
export function cases (
  rows: Readonly<Record<string, readonly Row[]>>, common: Options & { first?: Step } = {}
): Case[] {
  const { first, ...all } = common
  const begin = first === undefined ? [] : [first]
  return Object.entries(rows).flatMap(([expected, list]) =>
    list.map(([name, send, why, options]) => {
      const steps = typeof send === 'object' && !(send instanceof Uint8Array) ? send : [send]
      return { name, send: [...begin, ...steps], expected, why, ...all, ...options }
    }))
}

export function isExpected (received: string, expected: string): boolean {
  const [start = '', end] = expected.split('…')
  return end === undefined
    ? received === expected
    : received.startsWith(start) && received.endsWith(end)
}
