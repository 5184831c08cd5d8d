import type { Engine, EngineLog, LogEntry } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'

/** An in-memory engine log that fails reads and loses messages on demand. */
export class ForgetfulLog implements EngineLog {
  readonly network = new MemoryNetwork()
  readonly engine: Engine = { ...this.network.createEngine(), log: this }
  entries: LogEntry[] = []
  /** How many of the next `read` calls fail. */
  failures = 0
  /** Makes appends skip either storing the message or publishing it. */
  drops: 'message' | 'publication' | undefined
  readonly told: string[] = []
  #number = 1

  async append (topic: string, bytes: Uint8Array): Promise<string> {
    const id = `${++this.#number}`
    if (this.drops === 'message') return id
    const payload = Buffer.from(bytes)
    const previous = this.entries.at(-1)?.id ?? '1'
    this.entries.push({ id, previous, payload })
    const publication = Buffer.concat([Buffer.from(`${previous} ${id} `), payload])
    if (this.drops === undefined) await this.engine.publish(topic, publication)
    return id
  }

  async read (_topic: string, after: string | undefined, limit: number) {
    if (this.failures > 0) {
      this.failures--
      throw new Error('CLUSTERDOWN')
    }
    const newest = this.entries.at(-1)?.id ?? '1'
    if (after === undefined) return { newest, entries: this.entries.slice(-limit) }
    const behind = this.entries.filter(({ id }) => Number(id) > Number(after))
    return { newest, entries: behind.slice(0, limit) }
  }

  async lost (_topic: string, id: string): Promise<void> { this.told.push(id) }
}
