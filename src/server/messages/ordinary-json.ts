import { hasFastKeys } from '../values/json-data.ts'

type Fields = Readonly<Record<string, unknown>>

/**
 * The one walk that most received messages need. True if parsed JSON has at most `levels` levels,
 * no infinite number, and no key that could poison a prototype.
 */
export function isOrdinaryJson (value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) {
    return typeof value !== 'number' || Number.isFinite(value)
  }
  if (levels === 0) return false
  if (Array.isArray(value)) return hasOrdinaryItems(value, levels - 1)
  const fields = value as Fields
  const keys = Object.keys(fields)
  return hasFastKeys(keys)
    ? hasOrdinaryFields(fields, levels - 1)
    : keys.every((key) => isOrdinaryField(key, fields[key], levels - 1))
}

function hasOrdinaryItems (items: readonly unknown[], levels: number): boolean {
  for (let i = 0; i < items.length; i++) {
    // V8 would allocate each fractional number that is passed to a function.
    if (!Number.isFinite(items[i]) && !isOrdinaryJson(items[i], levels)) return false
  }
  return true
}

/** Twice as fast as a loop over `Object.keys`, because V8 knows where each field is. */
function hasOrdinaryFields (fields: Fields, levels: number): boolean {
  // eslint-disable-next-line no-restricted-syntax -- no object with integer keys gets here
  for (const key in fields) {
    // V8 removes this call from a for...in loop, but not one of `Object.hasOwn`.
    if (!Object.prototype.hasOwnProperty.call(fields, key)) continue
    if (!isOrdinaryField(key, fields[key], levels)) return false
  }
  return true
}

function isOrdinaryField (key: string, value: unknown, levels: number): boolean {
  if (key === '__proto__' || key === 'constructor') return false
  return typeof value === 'string' || isOrdinaryJson(value, levels)
}
