import { POSITION, POSITION_SEPARATOR } from '../wire/position.ts'

/** The positions of this many topics fit into a URL of 7 kB. */
const MAX_TOPICS = 100

/** The latest position in each kept topic, which the `url` function passes to the server. */
export class Positions {
  /** By the key of the topic. The topic that was updated least recently comes first. */
  readonly #byTopic = new Map<string, string>()

  /** Records the position of a received message. Ignores a string that is not a position. */
  record (position: string): void {
    const topic = POSITION.exec(position)?.[1]
    if (!topic || isOlder(position, this.#byTopic.get(topic))) return
    this.#byTopic.delete(topic)
    this.#byTopic.set(topic, position)
    if (this.#byTopic.size > MAX_TOPICS) {
      const [leastRecent] = this.#byTopic.keys()
      this.#byTopic.delete(leastRecent as string)
    }
  }

  /** Returns all positions in the form that `ws.follow` accepts. */
  serialize (): string {
    return [...this.#byTopic.values()].join(POSITION_SEPARATOR)
  }
}

/**
 * An application may send old messages again, with their old positions. The ids of the built-in
 * engines start with an increasing number, which reveals that. Other ids never count as older.
 */
function isOlder (position: string, latest = ''): boolean {
  return leadingNumber(position) < leadingNumber(latest)
}

/** NaN when the id does not start with a number. */
function leadingNumber (position: string): number {
  return Number(/\.(\d+)-/.exec(position)?.[1])
}
