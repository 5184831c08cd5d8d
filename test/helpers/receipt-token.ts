import crypto from 'node:crypto'
import { assignBuiltin } from './builtins.ts'
import type { Teardown } from './server.ts'

/** The range from which the server draws the digits of a token. */
const SECRETS = 2 ** 48 - 1

/**
 * Returns the query parameter that asks for receipts with the letter of `token`. Until the test
 * ends, each server in this process chooses the digits of `token` instead of random ones.
 */
export function askForReceipts (t: Teardown, token: string): string {
  const [digits] = /\d+/.exec(token)!
  const { randomInt } = crypto
  assignBuiltin(crypto, {
    randomInt: (...args: [number]) => args[0] === SECRETS ? Number(digits) : randomInt(...args)
  })
  t.teardown(() => assignBuiltin(crypto, { randomInt }))
  return token.replace(digits, '')
}
