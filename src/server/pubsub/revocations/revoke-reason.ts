import { isRecord } from '../../../wire/objects.ts'
import { FST_WEBSOCK_UNSUBSCRIBED } from '../../errors.ts'
import type { RevokeReason } from '../../handler/events.ts'
import { checkOptions, integer, text, withoutUndefined } from '../../options/check.ts'

const REASON_FIELDS = {
  statusCode: [integer(400, 599)],
  code: [text(256)],
  message: [text(4_096)],
  data: [{ expected: 'any value', validate: (_value: unknown) => true }]
} as const

/** Ignores other fields, so that an error can be passed. Throws FST_WEBSOCK_INVALID_OPTION. */
export function readReason (reason: RevokeReason): RevokeReason {
  return checkOptions(isRecord(reason) ? fieldsOf(reason) : reason, REASON_FIELDS, 'of revoke')
}

/** An invalid field from another node gets its default, because the revocation must still act. */
export function validFieldsOf (reason: Readonly<Record<string, unknown>>): RevokeReason {
  return Object.fromEntries(Object.entries(REASON_FIELDS)
    .filter(([name, [rule]]) => rule.validate(reason[name]))
    .map(([name]) => [name, reason[name]]))
}

/** A reason also becomes that of `call.signal`, so it must be an error. */
export function toError (reason: RevokeReason): Error {
  return Object.assign(new FST_WEBSOCK_UNSUBSCRIBED(), fieldsOf(reason))
}

function fieldsOf ({ statusCode, code, message, data }: RevokeReason): RevokeReason {
  return withoutUndefined({ statusCode, code, message, data })
}
