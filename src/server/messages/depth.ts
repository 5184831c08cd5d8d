import type { AnyCodec } from '../../wire/codec.ts'
import { ignoreRejection, isThenable } from '../foreign-value.ts'

/*
 * Parsers accept far deeper nesting than recursive serializers can write. Without a limit, one
 * client could send a message that closes every connection to which the handler relays it.
 * Likewise, JSON.parse reads `1e999` as Infinity, which cannot be sent. One walk finds both.
 */

/** Codecs are assumed to encode at least this depth, and are only tested for deeper messages. */
export const SAFE_DEPTH = 32
/** Handlers usually wrap what they relay, as in `{ event: 'said', data: [message] }`. */
const WRAPPING_DEPTH = 8
const SMALL_LEVEL = 64

export interface DepthLimit {
  /** The option `maxMessageDepth`. */
  readonly max: number
  /** The custom codecs with which the route sends. */
  readonly encoders: readonly AnyCodec[]
}

/** Makes a custom codec throw a RangeError when it decodes a message that is nested too deeply. */
export function limitDepth (codec: AnyCodec, limit: DepthLimit): AnyCodec {
  const checkDepth = buildCheckDepth(limit, false)
  const limited: AnyCodec = {
    opcode: codec.opcode,
    encode: (message) => codec.encode(message),
    decode (data) {
      const message = codec.decode?.(data)
      checkDepth(message)
      return message
    }
  }
  if (codec.decodeAll === undefined) return limited
  return {
    ...limited,
    decodeAll (data) {
      const messages = codec.decodeAll?.(data) as Iterable<unknown>
      // A result that is not iterable is reported by the caller.
      const isIterable = typeof messages === 'object' && Symbol.iterator in Object(messages)
      return isIterable ? checkEach(messages, checkDepth) : messages
    }
  }
}

function * checkEach (
  messages: Iterable<unknown>, check: (message: unknown) => void
): Iterable<unknown> {
  for (const message of messages) {
    check(message)
    yield message
  }
}

function rejectInfinity (value: unknown): void {
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw new RangeError('a number of a message is too large')
  }
}

/**
 * Builds the function that throws a RangeError for a message that is nested too deeply.
 *
 * @param isJson True for the default JSON codec, which must not return an infinite number.
 */
export function buildCheckDepth (
  { max, encoders }: DepthLimit, isJson: boolean
): (message: unknown) => void {
  let encodable: number | undefined
  return (message) => {
    if (isJson) rejectInfinity(message)
    const depth = measureDepth(message, max + 1, isJson)
    if (depth > max) {
      throw new RangeError(`a message is nested more than ${max} levels deep (maxMessageDepth)`)
    }
    if (depth <= SAFE_DEPTH) return
    encodable ??= Math.min(...encoders.map((codec) => findEncodableDepth(codec, max)))
    if (depth <= encodable) return
    throw new RangeError(`a message is nested more than ${encodable} levels deep, so the route's ` +
      'codec could not encode it again: raise the depth limit of the encoder')
  }
}

/**
 * Counts the levels of objects and arrays, up to `stopAt`, without recursion.
 *
 * @param isJson True to reject infinite numbers. Other codecs may decode cycles or shared parts.
 */
function measureDepth (message: unknown, stopAt: number, isJson: boolean): number {
  let level = isContainer(message) ? [message] : []
  let seen: Set<object> | undefined
  let depth = 0
  for (; level.length > 0 && depth < stopAt; depth++) {
    // Small messages are done before they would need the set.
    if (!isJson && (depth > SAFE_DEPTH || level.length > SMALL_LEVEL)) seen ??= new Set()
    const next: object[] = []
    for (const container of level) {
      if (seen?.has(container) === true) continue
      seen?.add(container)
      addChildren(container, next, isJson)
    }
    level = next
  }
  return depth
}

function isContainer (value: unknown): value is object {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}

function addChildren (container: object, children: object[], isJson: boolean): void {
  if (Array.isArray(container) || container instanceof Set) {
    for (const item of container) {
      if (isContainer(item)) children.push(item)
      else if (isJson) rejectInfinity(item)
    }
  } else if (container instanceof Map) {
    addChildren([...container.keys(), ...container.values()], children, isJson)
  } else {
    // Only own properties: the prototype of a protobufjs message leads to its whole schema.
    for (const key of Object.keys(container)) {
      const value = (container as Record<string, unknown>)[key]
      if (isContainer(value)) children.push(value)
      else if (isJson) rejectInfinity(value)
    }
  }
}

/** An encoder may have a lower limit of its own: that of @msgpack/msgpack is 100 by default. */
function findEncodableDepth (codec: AnyCodec, max: number): number {
  const canEncode = (depth: number): boolean => {
    let nested: unknown = 0
    for (let level = 0; level < depth + WRAPPING_DEPTH; level++) nested = [nested]
    try {
      const encoded: unknown = codec.encode(nested)
      if (isThenable(encoded)) ignoreRejection(encoded)
      return true
    } catch {
      return false
    }
  }
  // A codec that rejects even shallow arrays only encodes its own protocol, which tells us nothing.
  if (canEncode(max) || !canEncode(0)) return max
  let [works, fails] = [0, max]
  while (fails - works > 1) {
    const middle = Math.floor((works + fails) / 2)
    if (canEncode(middle)) works = middle
    else fails = middle
  }
  return Math.max(works, SAFE_DEPTH)
}
