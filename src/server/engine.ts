/** The callbacks through which an engine reports to the library. None of them throws. */
export interface EngineListener {
  /**
   * Delivers a publication on a topic that the library has subscribed to. It may be one of this
   * engine's own publications.
   */
  receive (topic: string, payload: Uint8Array): void
  /** The broker is connected: the engine can subscribe and publish from now on. */
  up (): void
  /**
   * The broker is disconnected, cannot be reached, or does not answer. Publications are lost until
   * the next `up`. `reason` is for the log. `silentMs`: the time since the last proof that
   * publications arrive, 0 by default.
   */
  down (reason?: unknown, silentMs?: number): void
  /**
   * The broker has ended the subscription of one topic, but is still connected. The library
   * subscribes to the topic again.
   */
  dropped (topic: string, reason?: unknown, silentMs?: number): void
  /**
   * Called before `up` when the engine was connected to a wrong server until `down`, such as a
   * master that had been replaced. `ms`: since when. Publications of that time are lost, although
   * `publish` has resolved.
   */
  misled? (ms: number): void
  /**
   * Reports a problem that does not change the state: why the broker is still away, or a permission
   * that is missing. It is logged, each text once in an outage, as a warning unless `level` says
   * `error`.
   */
  warn? (reason: unknown, level?: 'error'): void
}

/**
 * Carries bytes between the nodes of a cluster, through a broker. One engine belongs to one app.
 *
 * docs/engines.md says what an engine must do. The suite `engineConformance` of
 * `fastify-websock/testing/engines` checks it.
 */
export interface Engine {
  /** The name for the log, such as `redis`. */
  readonly name: string
  /** The maximum size of one publication in bytes. */
  readonly maxPayloadBytes: number
  /**
   * Keeps the messages of kept topics. Without it these topics deliver live messages only. Anything
   * else, such as a logger of the engine's own, is ignored.
   */
  readonly log?: EngineLog | (object & { readonly append?: never })
  /** An object with fields for the log line at each `up`, such as an address. */
  readonly details?: unknown
  /**
   * Begins to connect. Called once, before all other methods. Must not wait for the broker:
   * `listener.up()` reports the connection. Must reject when it is called a second time.
   */
  start (listener: EngineListener): Promise<void>
  /**
   * Subscribes to a topic. Must resolve when the broker has confirmed the subscription, and reject
   * when it is refused. Called only while the broker is connected, and again for each topic after
   * each `up`. Must be idempotent.
   */
  subscribe (topic: string): Promise<void>
  /**
   * Ends the subscription of a topic. Called only while the broker is connected. Must do nothing
   * for a topic that is not subscribed.
   */
  unsubscribe (topic: string): Promise<void>
  /**
   * Publishes. Called only while the broker is connected. Must resolve when the broker has received
   * the publication, as far as the engine can tell, and reject when it may be lost.
   */
  publish (topic: string, payload: Uint8Array): Promise<void>
  /**
   * Called once, after all other methods. Closes everything that `start` opened, but nothing that
   * belongs to the user.
   */
  stop (): Promise<void>
}

/** How much of a topic a log keeps. */
export interface Retention {
  /** The number of messages. */
  readonly messages: number
  /** The time that a message is kept, in ms. */
  readonly ms: number
}

/** A message in the log of a topic. */
export interface LogEntry {
  /**
   * 1 to 57 letters, digits, `-` and `_`. The log never gives an id of a topic twice, also not
   * after a restart, a failover or a loss of data.
   */
  readonly id: string
  /** The id of the entry before it, also when that entry is no longer kept. */
  readonly previous: string
  readonly payload: Uint8Array
}

/** A message that is added once, however often it is given to the log. */
export interface NumberedMessage {
  /** Higher than that of each earlier message of its sender on this topic. */
  readonly number: number
  /** 22 letters, digits, `-` and `_`. Messages of all senders with the same mark are one. */
  readonly mark?: string | undefined
  readonly payload: Uint8Array
}

/** What became of a message. */
export interface AddedMessage {
  /** The id of its entry. Empty when the log knows only that the message is there. */
  readonly id: string
  /** False when it was there. */
  readonly isNew: boolean
}

export interface LogPage {
  /** The id of the newest entry. The log of a topic without one has an id that it begins with. */
  readonly newest: string
  /** Consecutive entries, oldest first. */
  readonly entries: readonly LogEntry[]
}

/**
 * The log of an engine: keeps the newest messages of kept topics, in one order for all nodes. The
 * topics are those of `subscribe`.
 *
 * Each entry names the entry before it. So a reader that has one entry knows whether another one is
 * the next, whatever the broker has lost. All methods are called only while the broker is
 * connected, and reject when their result is not known.
 */
export interface EngineLog {
  /**
   * Adds a message, and publishes it to the subscribers of the topic, those of this engine too:
   * `<previous> <id> <payload>`, with one space each. Resolves with the id. A call that rejects
   * may have added the message.
   */
  append (topic: string, payload: Uint8Array, retention: Retention): Promise<string>
  /**
   * Adds messages in this order, as `append` does, but none that is there: its sender has added one
   * with this number or a higher one, or its mark is known. All or none are added.
   *
   * The newest number of a sender, and the newest `messages` marks, at least 1 000, are known for
   * `ms`, at least 2 minutes, also when the log begins anew.
   *
   * Optional: without it a message that may have been added is not repeated, and an id of
   * `broadcast` is known to one process only.
   */
  appendOnce? (
    topic: string, sender: string, messages: readonly NumberedMessage[], retention: Retention
  ): Promise<readonly AddedMessage[]>
  /**
   * Reads at most `limit` entries: those that follow the id `after`, or without it the newest ones.
   * Behind an id it may return fewer than there are, so that large messages are read in parts. When
   * the log does not know `after`, the first entry has another `previous`, or `newest` is
   * another id. `after` may come from a client; it has the form of an id.
   */
  read (topic: string, after: string | undefined, limit: number): Promise<LogPage>
  /**
   * Called with an id that this log gave, and that `read` no longer continues. When the entries and
   * the newest id that are there pass it over, the broker has lost messages that some clients have.
   * The log must then begin anew, without entries and with a new id, so that each client is told.
   * Otherwise, when the entry has only expired, it must do nothing.
   */
  lost (topic: string, id: string): Promise<void>
}
