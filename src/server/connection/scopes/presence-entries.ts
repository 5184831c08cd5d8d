import { copyString } from '../../values/bytes.ts'
import type { ConnectionCore } from '../core.ts'
import { Holdings, type Holding } from './holdings.ts'
import type { Scope } from './scope.ts'

export interface PresenceEntriesOwner extends ConnectionCore {
  report (error: unknown, callback: string): void
}

/** One call of `track`, with what is needed to repeat it. */
interface Tracked {
  readonly topic: string
  readonly key: string
  /** The meta as JSON, so that the handler's later mutations do not change it. */
  readonly metaJson: string | undefined
  /** Increases with each call on the connection. */
  readonly version: number
  /** True if it only changes the meta of an entry that joins hold, and so ends with them. */
  readonly isUpdate: boolean
}

/** A connection's presence entries. Of several holders, the newest one's meta is visible. */
export class PresenceEntries extends Holdings<Tracked> {
  readonly #connection: PresenceEntriesOwner
  #version = 0

  constructor (connection: PresenceEntriesOwner) {
    super()
    this.#connection = connection
  }

  /** Adds an entry for a scope, or replaces its meta. Throws FST_WEBSOCK_UNTRACKABLE. */
  track (scope: Scope, topic: string, key: string, meta: unknown): void {
    if (scope.hasEnded) return
    this.#show(topic, key, meta)
    const id = idOf(topic, key)
    const earlier = this.find(scope, id)
    const ownsEntry = earlier?.value.isUpdate === false
    const isUpdate = !scope.isJoin && !ownsEntry &&
      this.#some(id, (holding) => holding.scope.isJoin)
    if (earlier !== undefined) this.remove(earlier)
    const metaJson = JSON.stringify(meta)
    const version = ++this.#version
    const tracked = { topic: copyString(topic), key: copyString(key), metaJson, version, isUpdate }
    this.add(scope, id, tracked)
  }

  #some (id: string, matches: (holding: Holding<Tracked>) => boolean): boolean {
    for (const holding of this.of(id)) if (matches(holding)) return true
    return false
  }

  /** Removes an entry, whoever holds it. */
  untrack (topic: string, key: string): void {
    this.#connection.route.topics.untrack(topic, key, this.#connection.id)
    this.removeKey(idOf(topic, key))
  }

  /** Removes the entry, or restores the meta of the scope that tracked it before. */
  protected override onReleased ({ key: id, value: released }: Holding<Tracked>): void {
    const { topic, key } = released
    const [newest] = this.of(id)
    if (newest === undefined || !this.#some(id, ({ value }) => !value.isUpdate)) {
      return this.untrack(topic, key)
    }
    const { metaJson, version } = newest.value
    if (version > released.version || metaJson === released.metaJson) return
    try {
      this.#show(topic, key, metaJson === undefined ? undefined : JSON.parse(metaJson))
    } catch (error) {
      // The earlier meta is larger, and other entries have since used up `maxPresenceBytes`.
      this.untrack(topic, key)
      this.#connection.report(error, 'ws.track')
    }
  }

  #show (topic: string, key: string, meta: unknown): void {
    const { id, limits, route } = this.#connection
    if (!this.#connection.mayAcquire('topic')) return
    route.topics.track(topic, key, meta, id, limits.maxPresenceBytes)
  }
}

function idOf (topic: string, key: string): string {
  return JSON.stringify([topic, key])
}
