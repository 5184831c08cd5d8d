import type { ThrottledLogger } from '../logging/throttled-logger.ts'

/** A node name, a dot and a counter, as `createIdGenerator` joins them. */
const GENERATED_ADDRESS = /^[\w-]{12}\.[0-9a-z]+$/

/** Returns a function that generates connection ids. An id is also the connection's address. */
export function createIdGenerator (node: string): () => string {
  let last = 0
  // Not a template literal, because V8 would keep both parts in memory.
  return () => [node, (++last).toString(36)].join('.')
}

/**
 * Warns once per `where` about a string that no node has generated, such as the id of a user. An
 * empty string stands for no connection.
 */
export function warnOfForeignAddress (log: ThrottledLogger, where: string, address: string): void {
  if (address === '' || GENERATED_ADDRESS.test(address)) return
  const message = `${where} got a string that is not the address of a connection, so it matches ` +
    'none. Pass a `ws.id`, not an id of your own; this is logged once'
  log.logThrottled('warn', {}, message, Infinity)
}
