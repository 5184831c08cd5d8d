import { inspect } from 'node:util'
import type { Connection } from '../server/connection/connection.ts'
import { textOf } from '../server/foreign-value.ts'

/** An error on the server. It is wrapped, because a handler can throw `undefined`. */
export interface ServerFailure {
  readonly error: unknown
}

/** Returns the server's failure, if there has been one by now. */
export type FindFailure = () => ServerFailure | undefined

/**
 * Finds the error that has closed the connection, even before the client sees the close. It lets go
 * of the connection with the server's socket, so that a client does not keep the state alive.
 */
export function watchClosingError (connection: Connection): FindFailure {
  let watched: Connection | undefined = connection
  let failure: ServerFailure | undefined
  const findFailure = (): ServerFailure | undefined =>
    watched === undefined ? failure : findClosingError(watched)
  connection.options.socket.once('close', () => {
    failure = findFailure()
    watched = undefined
    // Until V8 has formatted a stack, it keeps the `this` of each frame, such as the connection.
    textOf(() => inspect(failure?.error, { customInspect: false }))
  })
  return findFailure
}

/** Finds what `rejectOnError` reports: the error that closed the connection, or `terminate`'s. */
export function findAnyFailure (connection: Connection): ServerFailure | undefined {
  return findClosingError(connection) ?? connection.closer.failure
}

function findClosingError ({ endReason }: Connection): ServerFailure | undefined {
  return endReason?.type === 'error' ? endReason : undefined
}
