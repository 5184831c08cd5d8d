import { FST_WEBSOCK_INVALID_TOPIC, FST_WEBSOCK_KEPT_TOPIC } from '../errors.ts'
import { integer, resolveOptions, text, withDefaults, type OptionTable } from '../options/check.ts'

declare const kTypes: unique symbol
/** A registered symbol, so that a topic of another copy of the package is recognized. */
const kTopic = Symbol.for('fastify-websock.topic')

/**
 * The name of a topic with the types of its messages and infos. Created by {@link topic}, and
 * accepted wherever a name is.
 */
export class Topic<out Message = unknown, out Info = unknown> {
  declare readonly [kTypes]: { readonly message: Message, readonly info: Info }
  /** The text that TypeScript shows where a kept topic is given instead of this one. */
  declare readonly keep?: 'a topic with `keep` has followers: see ws.follow'
  readonly name: string
  readonly [kTopic] = true

  constructor (name: string) {
    this.name = name
    Object.freeze(this)
  }

  toString (): string {
    return this.name
  }
}

/** What a topic keeps for clients that come back. */
export interface Keep {
  /** The most messages: 1 to 65 536. */
  readonly messages: number
  /** The time that a message is kept, in ms: 1 to 1 week. */
  readonly ms: number
  /** The field of each message that the library sets to its position. Default `position`. */
  readonly field?: string
}

const WEEK_MS = 7 * 24 * 60 * 60_000
const KEEP_OPTIONS = {
  // Both have to be given: NaN does not fit.
  messages: [integer(1, 65_536), NaN],
  ms: [integer(1, WEEK_MS), NaN],
  field: [text(64), 'position']
} as const satisfies OptionTable<Keep>

/**
 * A topic that keeps its newest messages, so that a client that comes back misses none. Created by
 * {@link topic} with `keep`. Clients follow it with `ws.follow`; `app.websock.broadcast` sends to
 * all of them.
 */
export class KeptTopic<out Message = unknown> {
  declare readonly [kTypes]: { readonly message: Message, readonly info: never }
  readonly name: string
  readonly keep: Keep
  readonly [kTopic] = true

  constructor (name: string, keep: Keep) {
    this.name = name
    this.keep = keep
    Object.freeze(this)
  }

  toString (): string {
    return this.name
  }
}

/**
 * Adds the defaults to a `keep`. Throws FST_WEBSOCK_INVALID_OPTION and FST_WEBSOCK_UNKNOWN_OPTION.
 */
export function resolveKeep (name: string, keep: Keep): Required<Keep> {
  const where = `in \`keep\` of the topic ${name}`
  return resolveOptions(withDefaults(keep ?? {}, KEEP_OPTIONS), KEEP_OPTIONS, where)
}

/** A topic of either kind, with the type of its messages. `Kept` is `Keep` for a kept topic. */
export interface BroadcastTopic<out Message, out Kept> {
  readonly [kTypes]: { readonly message: Message }
  readonly name: string
  readonly keep?: Kept
}

/** Where a client stands when it begins to follow a kept topic. */
export interface Followed {
  /** True: every message after the position that the client gave follows. */
  readonly recovered: boolean
  /** The position before the first message that follows. */
  readonly position: string
}

/** The types of one topic. A type that is left out is `never`: nothing of its kind can be sent. */
export interface TopicTypes {
  /** The messages of `broadcast`, which are sent to the clients. */
  Message?: unknown
  /** The infos of `publish`, which each subscriber's `handleInfo` receives. */
  Info?: unknown
}

/**
 * Creates a typed topic: `export const room = (id: string) => topic<{ Message: Said, Info: Tick
 * }>('room ' + id)`. With `keep` the topic keeps its newest messages: see {@link KeptTopic}.
 *
 * Nothing is checked here. A name has 1 to 1 024 characters; an invalid name or `keep` is refused
 * where it is used.
 */
export function topic<T extends { Message?: unknown, Info?: never } = {}> (
  name: string, options: { readonly keep: Keep }
): KeptTopic<KeptMessageOf<T>>
export function topic<T extends TopicTypes = {}> (name: string): Topic<MessageOf<T>, InfoOf<T>>
export function topic (name: string, options?: { readonly keep: Keep }): Topic | KeptTopic {
  return options?.keep === undefined ? new Topic(name) : new KeptTopic(name, options.keep)
}

type MessageOf<T> = T extends { Message: infer M } ? M : never
/** Without types it takes any message, as a plain name does, which cannot stand for it. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- fits each route that follows it
type KeptMessageOf<T> = T extends { Message: infer M } ? M : any
type InfoOf<T> = T extends { Info: infer I } ? I : never

/**
 * Returns the name of a topic that is given as a `Topic` or by its name. Throws
 * FST_WEBSOCK_INVALID_TOPIC, and FST_WEBSOCK_KEPT_TOPIC for a kept topic.
 */
export function nameOfTopic (topic: string | Topic): string {
  if (isKeptTopic(topic)) {
    throw new FST_WEBSOCK_KEPT_TOPIC(topic.name, 'is kept, and carries broadcasts only: clients ' +
      'follow it with `ws.follow`, and `app.websock.broadcast` sends to each of them')
  }
  const isTopic = typeof topic === 'object' && topic !== null && kTopic in topic
  const name: unknown = isTopic ? topic.name : topic
  checkTopicName(name)
  return name
}

const MAX_LENGTH = 1024

/**
 * Checks that the name of a topic has 1 to 1 024 characters and no lone surrogate. Throws
 * FST_WEBSOCK_INVALID_TOPIC.
 */
export function checkTopicName (name: unknown): asserts name is string {
  if (typeof name !== 'string') throw new FST_WEBSOCK_INVALID_TOPIC(MAX_LENGTH, typeof name)
  if (name === '' || name.length > MAX_LENGTH) {
    throw new FST_WEBSOCK_INVALID_TOPIC(MAX_LENGTH, `one of ${name.length}`)
  }
  // A lone surrogate does not survive UTF-8: two topics would become one at the broker. The method
  // is part of Node 20 and ES2024, but not of the `lib` configured for TypeScript.
  if (!(name as string & { isWellFormed (): boolean }).isWellFormed()) {
    const problem = `one of ${name.length} with half of a surrogate pair`
    throw new FST_WEBSOCK_INVALID_TOPIC(MAX_LENGTH, problem)
  }
}

export function isKeptTopic (topic: unknown): topic is KeptTopic {
  return typeof topic === 'object' && topic !== null && kTopic in topic && 'keep' in topic
}
