import crypto from 'node:crypto'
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
  Object.assign(crypto, {
    randomInt: (...args: [number]) => args[0] === SECRETS ? Number(digits) : randomInt(...args)
  })
  t.teardown(() => { crypto.randomInt = randomInt })
  return token.replace(digits, '')
}
