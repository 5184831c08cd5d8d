/** Reads a property that Fastify keys with a private symbol, by that symbol's description. */
export function readSymbol (object: object | null, name: string): unknown {
  if (object === null) return undefined
  const key = findSymbol(object, name)
  return key === undefined
    ? readSymbol(Object.getPrototypeOf(object) as object | null, name)
    : Reflect.get(object, key)
}

/** Finds such a symbol among the object's own keys. */
export function findSymbol (object: object, name: string): symbol | undefined {
  return Object.getOwnPropertySymbols(object).find(({ description }) => description === name)
}
