import { deepStrictEqual } from 'node:assert'
import { setImmediate as turn } from 'node:timers/promises'
import type { PresenceDiff, PresenceEntry } from '../../../src/index.ts'
import {
  PendingSystemItems, SystemItem
} from '../../../src/server/connection/mailbox/system-message.ts'
import { Presence } from '../../../src/server/pubsub/presence/presence.ts'

type Options = ConstructorParameters<typeof Presence>[0]

/** Creates the presence of a single node, without replication. */
export function createPresence (options: Partial<Options> = {}): Presence {
  const ignore = (): void => {}
  return new Presence({
    node: 'n',
    hasEngine: true,
    receivesDirectly: true,
    onNodeDown: ignore,
    onPresenceTruncated: ignore,
    sendToNodes: ignore,
    onPresenceDiff: ignore,
    ...options
  })
}

/** Simulated nodes and the messages in flight between them. The test controls the clock. */
export class Cluster {
  readonly #mail: Array<{ from: string, to: string, body: unknown }> = []
  readonly #cut = new Set<string>()
  readonly nodes = new Map<string, Node>()
  #started = 0

  start (): Node {
    const node = new Node(`n${++this.#started}`, (body) => {
      for (const to of this.nodes.keys()) {
        if (to === node.name || this.#cut.has(pair(node.name, to))) continue
        // A copy, as a broker would deliver it.
        this.#mail.push({ from: node.name, to, body: JSON.parse(JSON.stringify(body)) })
      }
    })
    this.nodes.set(node.name, node)
    void node.presence.synchronize()
    return node
  }

  /** Removes a node without notifying the others, like a crash. */
  kill (node: Node): void { this.nodes.delete(node.name) }
  cut (a: Node, b: Node): void { this.#cut.add(pair(a.name, b.name)) }
  heal (): void { this.#cut.clear() }

  /** Delivers the next `count` messages of each sender to a node, or with `lost` drops them. */
  deliver ({ name, presence }: Node, count = Infinity, lost = false): void {
    const taken = new Map<string, number>()
    const arrived = this.#mail.filter(({ from, to }) => {
      if (to === name) taken.set(from, (taken.get(from) ?? 0) + 1)
      return to === name && (taken.get(from) ?? 0) <= count
    })
    this.#mail.splice(0, Infinity, ...this.#mail.filter((letter) => !arrived.includes(letter)))
    if (!lost) for (const { from, body } of arrived) presence.receive(from, body)
  }

  /** Advances the clock. Every second, all nodes tick and all messages are delivered. */
  async pass (seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const node of this.nodes.values()) node.presence.tick()
      for (let round = 0; round < 4; round++) {
        for (const node of this.nodes.values()) this.deliver(node)
        await turn()
      }
    }
  }
}

/** A subscriber that maintains a member list per topic, while diffs queue up in its mailbox. */
class SlowSubscriber {
  readonly #presence: Presence
  readonly #letters = new Map<string, SystemItem>()
  readonly #people = new Map<string, Set<string>>()

  constructor (presence: Presence) {
    this.#presence = presence
  }

  notify (info: PresenceDiff): void {
    const letter = this.#letters.get(info.topic)
    if (letter !== undefined) letter.merge({ type: 'presence', info })
    else {
      const item = new SystemItem({ type: 'presence', info }, '', new PendingSystemItems())
      this.#letters.set(info.topic, item)
    }
  }

  /** Fetches the current list, although older diffs may still be queued. */
  list (topic: string): void {
    this.#people.set(topic, new Set(this.#presence.of(topic).map(({ key }) => key)))
  }

  read (topic: string): string[] {
    const { joins = [], leaves = [] } =
      (this.#letters.get(topic)?.input ?? {}) as Partial<PresenceDiff>
    this.#letters.delete(topic)
    const people = this.#people.get(topic) ?? new Set()
    this.#people.set(topic, people)
    for (const { key, last } of leaves) if (last === true) people.delete(key)
    for (const { key, first } of joins) if (first === true) people.add(key)
    return [...people].sort()
  }
}

export class Node {
  readonly name: string
  readonly presence: Presence
  readonly slow: SlowSubscriber
  /** The entries that result from the diffs, and the keys that result from `first` and `last`. */
  readonly reported = new Map<string, PresenceEntry>()
  readonly people = new Set<string>()
  readonly diffs: string[] = []
  readonly tracked = new Map<string, PresenceEntry & { topic: string }>()

  constructor (name: string, sendToNodes: Options['sendToNodes']) {
    this.name = name
    const onPresenceDiff = (diff: PresenceDiff): void => this.#check(diff)
    this.presence = createPresence({ node: name, sendToNodes, onPresenceDiff })
    this.slow = new SlowSubscriber(this.presence)
  }

  track (topic: string, key: string, connection: number, meta: unknown): void {
    const address = `${this.name}.${connection}`
    this.presence.track(topic, key, meta, address)
    this.tracked.set(`${topic} ${key} ${address}`, { topic, key, address, meta })
  }

  untrack (topic: string, key: string, connection: number): void {
    const address = `${this.name}.${connection}`
    this.presence.untrack(topic, key, address)
    this.tracked.delete(`${topic} ${key} ${address}`)
  }

  leave (connection: number): void {
    const address = `${this.name}.${connection}`
    this.presence.untrackAll(address)
    for (const [id, entry] of this.tracked) if (entry.address === address) this.tracked.delete(id)
  }

  keys (topic: string): string[] { return this.presence.of(topic).map(({ key }) => key).sort() }

  #check ({ topic, joins, leaves }: PresenceDiff): void {
    const id = ({ key, address }: PresenceEntry): string => `${topic} ${key} ${address}`
    for (const { last, ...entry } of leaves) {
      deepStrictEqual(this.reported.get(id(entry)), entry, 'an entry that leaves was there')
      this.reported.delete(id(entry))
      const hasLeft = last === true && this.people.delete(`${topic} ${entry.key}`)
      deepStrictEqual(last, hasLeft, 'who leaves was there')
    }
    for (const { first, ...entry } of joins) {
      deepStrictEqual(this.reported.has(id(entry)), false, 'an entry that joins was not there')
      this.reported.set(id(entry), entry)
      deepStrictEqual(first, !this.people.has(`${topic} ${entry.key}`), 'who joins was not there')
      this.people.add(`${topic} ${entry.key}`)
    }
    const keys = Array.from(this.reported.keys(), (id) => id.slice(0, id.lastIndexOf(' ')))
    deepStrictEqual(new Set(keys), this.people, 'nobody leaves too early')
    this.slow.notify({ topic, joins, leaves })
    const joined = joins.map(({ key, meta }) => `${key}=${JSON.stringify(meta)}`).join()
    this.diffs.push(`${topic} +${joined} -${leaves.map(({ key }) => key).join()}`)
  }
}

const pair = (a: string, b: string): string => [a, b].sort().join()

/** Returns the entries that all live nodes have tracked. Every node must converge on them. */
export function union (cluster: Cluster, topic: string): string[] {
  return [...cluster.nodes.values()].flatMap(({ tracked }) => [...tracked.values()])
    .filter((entry) => entry.topic === topic).map(show).sort()
}

export function show ({ key, address, meta }: Omit<PresenceEntry, 'topic'>): string {
  return `${key} ${address} ${JSON.stringify(meta)}`
}
