/** Returns a unique string. `crypto.randomUUID` would need HTTPS. */
export function randomId (): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-')
}
