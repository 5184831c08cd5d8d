import { isMap } from 'node:util/types'
import type { OutgoingFrame } from '../../../wire/frame.ts'
import { toJson } from '../../foreign-value.ts'

/*
 * Clients trust top-level fields such as `$reply`. A handler that relays one user's data to another
 * must not let that user forge them, so they are removed from every message that the library has
 * not written itself.
 */

const FIELDS = ['$reply', '$ended', '$topic', '$to', '$message']

/** JSON without a match cannot contain a reserved field, not even with an escaped letter. */
const MAY_BE_RESERVED = /"\$(?:reply|ended|topic|to|message)"|\\u00[2-7]/

/**
 * Removes the fields from a JSON frame. Checking the serialized form covers every way in which a
 * field can get there: `toJSON`, getters, schema defaults, and strings that are sent unchanged.
 */
export function removeFromJson (frame: OutgoingFrame): OutgoingFrame {
  if (frame.opcode !== 'text' || !MAY_BE_RESERVED.test(frame.data as string)) return frame
  let message: unknown
  try {
    message = JSON.parse(frame.data as string)
  } catch {
    // A route without a `send` schema can send any text, and a client finds no field in this one.
    return frame
  }
  const cleaned = removeFromMessage(message)
  return cleaned === message ? frame : { opcode: 'text', data: JSON.stringify(cleaned) }
}

/** Returns a copy of the message without the fields, or the message itself if it has none. */
export function removeFromMessage (message: unknown): unknown {
  if (typeof message !== 'object' || message === null || ArrayBuffer.isView(message)) return message
  if (isMap(message)) {
    if (!FIELDS.some((field) => message.has(field))) return message
    return new Map([...message].filter(([key]) => !FIELDS.includes(key as string)))
  }
  // Some codecs call `toJSON`, and others encode the object's own properties.
  const source = [message, toJson(message)].find(hasAny)
  if (source === undefined) return message
  const kept = Object.entries(source as object).filter(([key]) => !FIELDS.includes(key))
  return Object.fromEntries(kept)
}

function hasAny (value: unknown): boolean {
  return typeof value === 'object' && value !== null && FIELDS.some((field) => field in value)
}
