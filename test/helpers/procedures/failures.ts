import { statusError } from './server.ts'

export function fail (error: unknown): never {
  throw error
}

export function codedError (statusCode: number): Error {
  return statusError(statusCode, { code: 'CODE' })
}

/** The reply for `codedError(statusCode)`, if that is a 4xx. */
export function errorReply (ref: unknown, statusCode: number): object {
  return { $reply: ref, error: { statusCode, code: 'CODE', message: 'rejected' } }
}

/** All that a client learns of a 500. */
export const HIDDEN = {
  statusCode: 500, code: 'INTERNAL_SERVER_ERROR', message: 'Internal Server Error'
}

export type Callback = (...args: any[]) => unknown

/** Each way to turn a synchronous function into one that behaves the same. */
export const MODES: Readonly<Record<string, (callback: Callback) => Callback>> = {
  sync: (callback) => callback,
  async: (callback) => async (...args) => {
    await Promise.resolve()
    return callback(...args)
  }
}
