/** The options of `redis` for the connection to one server. */
export interface ClientOptions {
  readonly database?: unknown
  readonly socket?: { readonly socketTimeout?: number }
}

/** The options with which a cluster or a sentinel of `redis` finds its servers. */
export interface DiscoveryOptions {
  readonly rootNodes?: readonly object[]
  readonly defaults?: ClientOptions
  readonly sentinelRootNodes?: readonly object[]
  readonly sentinelClientOptions?: ClientOptions
  readonly nodeClientOptions?: ClientOptions
}

/**
 * Returns the options of a cluster or a sentinel, which keeps them private. Its `duplicate` merges
 * only the top level, so adding a timeout without them would drop the password and TLS options.
 *
 * `duplicate` passes them to the constructor of its receiver's prototype, so this calls it on an
 * object that inherits from the client and has another constructor. If a later version works
 * differently, the result is an unconnected client, which has none of these properties.
 */
export function readOptions (client: object): DiscoveryOptions {
  function ReturnOptions (options: DiscoveryOptions): DiscoveryOptions { return options }
  const prototype: object = Object.create(client, { constructor: { value: ReturnOptions } })
  const receiver: { duplicate (): DiscoveryOptions } = Object.create(prototype)
  return receiver.duplicate()
}
