/*
 * V8 stores the integer keys of an object in an array, so a copy of `{ "1000": 0 }` that is made
 * key by key takes 12 kB. It changes to a hash table, for good, at a key that is too large.
 */

const HUGE_KEY = 2 ** 30

/** Frees the array in which V8 may hold the integer keys of an object. Its content is unchanged. */
export function compactIntegerKeys (object: object): void {
  if (!hasIntegerKey(object) || HUGE_KEY in object) return
  Reflect.set(object, HUGE_KEY, 0)
  Reflect.deleteProperty(object, HUGE_KEY)
}

/** Like a spread, for an object whose keys a client may have chosen. */
export function copyFields (object: object): Record<string, unknown> {
  const copy = { ...object }
  compactIntegerKeys(copy)
  return copy
}

/** Integer keys come first. Another key that starts with a digit only costs a little time. */
function hasIntegerKey (object: object): boolean {
  const first = Object.keys(object)[0] ?? ''
  return first >= '0' && first < ':'
}
