import type { AnyHandler } from '../handler/handler.ts'
import { getOrAdd } from '../maps.ts'
import { Mismatch, type Check } from '../schemas/check.ts'
import type { MessageCompilers } from '../schemas/compilers.ts'
import { readCallbackKey } from '../schemas/json-schema/union.ts'
import type { Member } from './library-members.ts'
import { membersOf } from './members.ts'

/*
 * A union accepts a message that matches any member, but `on` chooses the callback by one field.
 * A loose member, such as `{ event: string }` or one without that field, would let an invalid
 * message through to the callback of another. So if a member lists the literal of a callback, the
 * messages for that callback must match such a member.
 */

interface MemberCheckOptions {
  readonly on: AnyHandler['on']
  readonly receive: object
  readonly compilers: MessageCompilers
  /** Compiles a member of `receive`. */
  readonly compile: (schema: object) => Check
}

/** The checks for the messages of one callback. */
interface CallbackChecks {
  /** For a message that has the callback's literal as it arrives. */
  readonly direct: Check
  /** For one that gets it from the schema, as from a default or a transform. */
  readonly converted: Check
}

/** Extends the check of `receive`, so that a callback of `on` gets only its own valid messages. */
export function buildMemberCheck (checkWhole: Check, options: MemberCheckOptions): Check {
  const { on, receive, compilers, compile } = options
  if (on === undefined) return checkWhole
  const members = membersOf(receive, compilers)
  const compiled = new Map([[receive, checkWhole]])
  const checkOf = (schema: object): Check => getOrAdd(compiled, schema, () => compile(schema))
  const tables = Object.entries(on as Record<string, object>).map(([field, callbacks]) =>
    ({ field, checks: buildCallbackChecks(field, Object.keys(callbacks), members, checkOf) }))
  if (tables.every(({ checks }) => checks.values().every((each) => each === undefined))) {
    return checkWhole
  }

  // As in `callbacks.ts`, the first field with a callback decides.
  const select = (message: unknown): CallbackChecks | undefined => {
    for (const { field, checks } of tables) {
      const key = readCallbackKey(message, field)
      if (checks.has(key)) return checks.get(key)
    }
    return undefined
  }
  return (input) => {
    const claimed = select(input)
    const direct = claimed?.direct(input)
    if (claimed !== undefined && !(direct instanceof Mismatch)) return direct
    // A loose member may still accept it as another kind of message, or strip its field.
    const message = checkWhole(input)
    if (message instanceof Mismatch) return direct ?? message
    const reached = select(message)
    if (reached === undefined) return message
    return reached === claimed ? direct : reached.converted(input)
  }
}

/** The value for a key is undefined if the check of the whole schema is enough. */
function buildCallbackChecks (
  field: string, keys: readonly string[], members: readonly Member[],
  checkOf: (schema: object) => Check
): ReadonlyMap<string, CallbackChecks | undefined> {
  const keysByMember = new Map(members.map((member) => [member, member.keysOf(field)]))
  const tight = members.filter((member) => keysByMember.get(member) !== undefined)
  const checks = new Map<Member, Check>()
  const checkMember = (member: Member): Check =>
    getOrAdd(checks, member, () => allOf(member.schemas().map(checkOf), checkOf(member.source)))
  return new Map(keys.map((key) => {
    const own = tight.filter((member) => keysByMember.get(member)?.includes(key))
    if (own.length === 0 || tight.length === members.length) return [key, undefined]
    const transforms = members.filter(({ isTransformed }) => isTransformed)
      .map(({ source }) => checkOf(source))
    return [key, {
      direct: anyOf(own.map(checkMember)),
      converted: anyOf([...new Set([...own, ...tight])].map(checkMember).concat(transforms))
    }]
  }))
}

/** Returns the first mismatch, or else the result of `source`, which is one of the checks. */
function allOf (checks: readonly Check[], source: Check): Check {
  return (input) => {
    let message: unknown
    for (const check of checks) {
      const result = check(input)
      if (result instanceof Mismatch) return result
      if (check === source) message = result
    }
    return message
  }
}

/** Returns the first valid result, or else the first mismatch. */
function anyOf (checks: readonly Check[]): Check {
  return (input) => {
    let mismatch: Mismatch | undefined
    for (const check of checks) {
      const result = check(input)
      if (!(result instanceof Mismatch)) return result
      mismatch ??= result
    }
    return mismatch
  }
}
