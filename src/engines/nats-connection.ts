/** The part of a connection of `@nats-io/transport-node` 3 that the engine uses. */
export interface NatsConnection {
  /** Undefined while the connection is not established. */
  readonly info?:
    | { readonly max_payload: number, readonly server_id?: string, readonly cluster?: string }
    | undefined
  /** Publishes a message on a subject. */
  publish (subject: string, payload: Uint8Array): void
  /** Subscribes to a subject. */
  subscribe(
    subject: string,
    options: {
      readonly queue?: string
      callback(error: Error | null, message: { readonly data: Uint8Array }): void
    }
  ): NatsSubscription
  /** Resolves when the server has processed everything sent so far. */
  flush (): Promise<void>
  /** Returns the events of the connection. */
  status (): NatsStatuses
  /** Drops the socket and connects again. */
  reconnect (): Promise<void>
}

/** The part of a NATS subscription that the engine uses. */
export interface NatsSubscription {
  /** Ends the subscription. */
  unsubscribe (): void
}

/** The stream of connection events that `connection.status()` returns. */
export interface NatsStatuses extends AsyncIterable<NatsStatus> {
  /** Ends the iteration. */
  stop? (): void
}

/** A connection event, such as `disconnect`, `reconnect` or `error`. */
export interface NatsStatus {
  /** The name of the event. */
  readonly type: string
  /** The cause of an `error` event. */
  readonly error?: Error
}
