import type { ReplyEncoder } from '../../connection/requests/protocol.ts'
import {
  FST_WEBSOCK_INVALID_HANDLER, FST_WEBSOCK_INVALID_SCHEMA, FST_WEBSOCK_UNHANDLED
} from '../../errors.ts'
import type { AnyHandler } from '../../handler/handler.ts'
import { writeLog, type Log } from '../../log.ts'
import type { Check } from '../../schemas/check.ts'
import type { MessageCompilers } from '../../schemas/compilers.ts'
import type { EncodeOptions } from '../../messages/encode.ts'
import type { Parse } from '../../messages/parse.ts'
import { findKindMistake, pathOf, type RequestKinds } from '../../replies/kinds.ts'
import { findLibraryFields } from '../../replies/library-fields.ts'
import { buildParseRequests } from '../../replies/parse.ts'
import { buildEncodeResult, buildReplyEncoder } from '../../messages/requests/reply-encoder.ts'
import { compileSchema, type RouteSchemas } from './route-schemas.ts'

/**
 * Checks a route's `replies` and `joins` against its handler and its other schemas, and returns
 * their kinds. Returns undefined for a route that has neither.
 */
export function checkRequestKinds (
  handler: AnyHandler,
  { kinds, receive, send }: RouteSchemas,
  compilers: MessageCompilers,
  route: string,
  log: Log
): RequestKinds | undefined {
  if (kinds === undefined) return undefined
  const mistake = findKindMistake(handler, kinds)
  if (mistake !== undefined) throw new FST_WEBSOCK_UNHANDLED(route, mistake)
  checkMapError(handler, route)
  const hasJoins = kinds.some(({ isJoin }) => isJoin)
  if (hasJoins && send === undefined) {
    const why = 'the messages of a join must be objects: add a `send` schema, or `send: typed()`'
    throw new FST_WEBSOCK_INVALID_SCHEMA(route, 'joins', why)
  }
  const [field = ''] = Object.keys(handler.on ?? {})
  const requestKinds = { field, all: new Map(kinds.map((kind) => [kind.name, kind])), hasJoins }
  const fields = findLibraryFields(requestKinds, receive, compilers)
  const fatal = fields.find(({ isFatal }) => isFatal)
  if (fatal !== undefined) throw new FST_WEBSOCK_INVALID_SCHEMA(route, 'receive', fatal.mistake)
  // Several members of a union can share a field.
  for (const mistake of new Set(fields.map((each) => each.mistake))) {
    writeLog(log, 'warn', {}, `${route}: \`schema.websocket.receive\`: ${mistake}`)
  }
  return requestKinds
}

/** Not called for other routes, whose handlers may use this name for something of their own. */
export function checkMapError ({ mapError }: AnyHandler, route: string): void {
  if (mapError !== undefined && typeof mapError !== 'function') {
    throw new FST_WEBSOCK_INVALID_HANDLER(route, '.mapError', 'a function')
  }
}

/** What a route with `replies`, `joins` or procedures has for one codec. */
export interface Requests {
  readonly parse: Parse
  readonly replies: ReplyEncoder
}

/** Compiles the reply schemas for one codec, and builds the parser for incoming requests. */
export function buildRequests (
  kinds: RequestKinds, check: Check, options: Omit<EncodeOptions, 'schema'>, route: string
): Requests {
  const results = new Map(Array.from(kinds.all, ([name, kind]) => {
    const path = pathOf(kind)
    return [name, compileSchema(route, path, kind.schema, () =>
      buildEncodeResult(kind.schema, `the reply for \`${path}\``, options))]
  }))
  return {
    parse: buildParseRequests(kinds, check),
    replies: buildReplyEncoder(results, options)
  }
}
