import { deflates } from './cases-deflate.ts'
import { frames } from './cases-frames.ts'
import { texts } from './cases-text.ts'
import { open } from './peer.ts'

/** Bytes that violate the protocol, with the messages and close code that must result. */
export interface Violation {
  readonly name: string
  readonly bytes: Buffer
  readonly deflates: boolean
  readonly messages: readonly string[]
  readonly code: number
}

const CASES = [...frames, ...texts, ...deflates]

/** The cases that consist only of invalid bytes, for testing the parser without a socket. */
export const VIOLATIONS: readonly Violation[] = CASES.flatMap((one) => {
  const { name, send: [first, ...bytes], expected, to, alone } = one
  const [, message, code] = /^(?:echo "(.*)", )?close (1\d\d\d), TCP ends$/.exec(expected) ?? []
  // A valid close frame is answered with the same code.
  const isEchoed = name === `a close with the code ${code}`
  const isOnlyBytes = first === open && bytes.every((step) => step instanceof Uint8Array)
  if (code === undefined || isEchoed || alone || !isOnlyBytes) return []
  return {
    name,
    bytes: Buffer.concat(bytes as Uint8Array[]),
    deflates: to === 'deflate',
    messages: message === undefined ? [] : [message],
    code: Number(code)
  }
}).filter(({ code }) => code !== 1000 && code !== 1001 && code !== 1005)
