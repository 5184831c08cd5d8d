import type { AddedMessage } from '../../engine.ts'
import type { ResolvedOptions } from '../../options/options.ts'
import type { KeptStats } from '../../telemetry/stats.ts'
import type { ThrottledLogger } from '../../logging/throttled-logger.ts'
import type { Bridge } from '../broker/bridge.ts'
import { BrokerFeed } from './broker-feed.ts'
import { HistoryCache } from './cache.ts'
import type { Cursor, Follower } from './cursor.ts'
import { Feed, type FeedOwner, type Serialized } from './feed.ts'
import { LiveFeed } from './live-feed.ts'
import { LossDetector } from './loss-detector.ts'
import type { TopicConfig } from './topic-config.ts'

export interface FeedsOptions extends Pick<ResolvedOptions, 'drain' | 'maxKeptBytes'> {
  /** The name of this node. */
  readonly node: string
  readonly logger: ThrottledLogger
  /** Undefined without an engine. */
  readonly bridge: Bridge | undefined
  /** Returns the counters that are logged when a client cannot be recovered. */
  readonly stats: () => KeptStats
}

/** The read side of kept topics: one `Feed` for each topic that has followers on this node. */
export class Feeds<Prepared> implements FeedOwner<Prepared> {
  readonly node: string
  /** False over an engine without a log, where followers get live messages only. */
  readonly hasHistory: boolean
  readonly cache: HistoryCache
  readonly logger: ThrottledLogger
  readonly #options: FeedsOptions
  /** Undefined unless the engine has a log. */
  readonly #lossDetector: LossDetector | undefined
  /** By the topic's name at the engine. */
  readonly #feeds = new Map<string, Feed<Prepared>>()
  /** Followers that are waiting to be closed, because their next message is gone. */
  readonly #followersWithGap: Array<Follower<Prepared>> = []
  #closeTimer: NodeJS.Timeout | undefined
  readonly #counts = { followers: 0, recovered: 0, missed: 0 }

  constructor (options: FeedsOptions) {
    const { node, bridge, maxKeptBytes } = options
    this.#options = options
    this.node = node
    this.logger = options.logger
    this.hasHistory = bridge?.hasLog ?? true
    this.cache = new HistoryCache(maxKeptBytes)
    if (bridge?.hasLog === true) this.#lossDetector = new LossDetector(bridge)
  }

  stop (): void {
    this.cache.stop()
    clearTimeout(this.#closeTimer)
  }

  stats (): Pick<KeptStats, 'followers' | 'recovered' | 'missed'> { return { ...this.#counts } }

  /** Returns undefined if the topic has no followers on this node. */
  get (engineName: string): Feed<Prepared> | undefined { return this.#feeds.get(engineName) }

  values (): Iterable<Feed<Prepared>> { return this.#feeds.values() }

  follow (config: TopicConfig, follower: Follower<Prepared>, tag?: string): Cursor<Prepared> {
    this.#counts.followers++
    const feed = this.#feeds.get(config.name) ?? this.#open(config)
    return feed.add(follower, tag)
  }

  #open (config: TopicConfig): Feed<Prepared> {
    const feed = this.#create(config)
    this.#feeds.set(config.name, feed)
    feed.open()
    this.#options.bridge?.want(config.name)
    return feed
  }

  #create (config: TopicConfig): Feed<Prepared> {
    const { bridge } = this.#options
    if (bridge === undefined) return new Feed(config, this)
    if (this.#lossDetector === undefined) return new LiveFeed(config, this)
    return new BrokerFeed(config, this, bridge, this.#lossDetector)
  }

  /** Stores a message in this process, delivers it synchronously, and returns its id. */
  appendLocally (
    config: TopicConfig, payload: Uint8Array, serialized?: Serialized<Prepared>
  ): string {
    const entry = this.cache.append(config, payload)
    this.#feeds.get(config.name)?.deliver(entry, serialized)
    this.cache.evict()
    return entry.id
  }

  /** Deletes a history that is stored in this process. The topic's cursors then find a gap. */
  clearLocally (config: TopicConfig): void {
    this.cache.clear(config)
    this.#feeds.get(config.name)?.refresh()
    this.cache.evict()
  }

  /**
   * Waits until a message that this node has appended to the engine's log has reached the local
   * followers. Resolves with false if the log does not have it or cannot be read.
   */
  async confirmArrival (name: string, added: AddedMessage): Promise<boolean> {
    const feed = this.#feeds.get(name)
    if (feed !== undefined) return await feed.confirmArrival?.(added) ?? true
    this.#lossDetector?.remember(name, added)
    return true
  }

  /** Checks whether the broker has lost messages of one topic. Never rejects. */
  async checkForLoss (name: string): Promise<void> {
    // The feed retries a failed catch-up itself.
    await this.#feeds.get(name)?.catchUp?.().catch(() => {})
    await this.#lossDetector?.check(name)
  }

  onBrokerUp (): void {
    for (const feed of this.#feeds.values()) feed.onBrokerUp?.()
    this.#lossDetector?.checkAll()
  }

  onFollowerLeft (feed: Feed<Prepared>, wasLast: boolean): void {
    this.#counts.followers--
    if (!wasLast) return
    this.#feeds.delete(feed.config.name)
    feed.close()
    this.#options.bridge?.drop(feed.config.name)
  }

  /** Counts a client that has reconnected with a position. */
  onResume (recovered: boolean): void {
    if (recovered) {
      this.#counts.recovered++
      return
    }
    this.#counts.missed++
    const message = 'a client came back, and the messages that it has missed are not kept any more'
    this.logger.logThrottled('warn', { ...this.#options.stats() }, message)
  }

  /** Closes a follower whose next message is gone. It reconnects to `recovered: false`. */
  onHistoryGap (follower: Follower<Prepared>): void {
    this.#followersWithGap.push(follower)
    this.#closeTimer ??= setTimeout(() => this.#closeBatch(), 0)
  }

  /** Uses the batches of a drain, so that the clients do not all reconnect at the same moment. */
  #closeBatch (): void {
    const { batchSize, batchIntervalMs } = this.#options.drain
    const batch = this.#followersWithGap.splice(0, batchSize)
    // The timer runs once more after the last batch, so that no interval has two batches.
    this.#closeTimer = batch.length === 0
      ? undefined
      : setTimeout(() => this.#closeBatch(), batchIntervalMs).unref()
    for (const follower of batch) follower.closeForMissedMessages()
  }

  /** Logs that a route's `send` schema or codec rejects a stored message. */
  onUnsendable (error: unknown): void {
    const message = 'a kept message cannot be sent to some of its followers; this is logged once'
    this.logger.logThrottled('error', { err: error }, message, Infinity)
  }
}
