/** The part of a connection of `@nats-io/transport-node` 3 that the engine uses. */
export interface NatsConnection {
  /** Undefined while the connection is not established. */
  readonly info?:
    | { readonly max_payload: number, readonly server_id?: string, readonly cluster?: string }
    | undefined
  publish (subject: string, payload: Uint8Array): void
  subscribe(
    subject: string,
    options: {
      readonly queue?: string
      callback(error: Error | null, message: { readonly data: Uint8Array }): void
    }
  ): NatsSubscription
  flush (): Promise<void>
  status (): NatsStatuses
  reconnect (): Promise<void>
}

/** The part of a NATS subscription that the engine uses. */
export interface NatsSubscription {
  unsubscribe (): void
}

/** The stream of connection events that `connection.status()` returns. */
export interface NatsStatuses extends AsyncIterable<NatsStatus> {
  stop? (): void
}

/** A connection event, such as `disconnect`, `reconnect` or `error`. */
export interface NatsStatus {
  readonly type: string
  readonly error?: Error
}
