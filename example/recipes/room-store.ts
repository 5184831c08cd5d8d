import type { Pool } from 'pg'

export const CREATE_TABLE = `
  CREATE TABLE rooms (id text PRIMARY KEY, version int NOT NULL, state jsonb, due timestamptz)`

export interface RoomState {
  /** When the room's timer fires, as Unix time in milliseconds. Null if it has none. */
  dueAt: number | null
}

export type Versioned<State> = State & { version: number }

interface Rules<State> {
  /** Returns the state of a new room. */
  create: (id: string) => State
  /** Returns the state after the timer has fired. Its `dueAt` must be later, or null. */
  onTimer: (state: State) => State
  /** Called after this node has saved a new state. */
  onSaved: (id: string, state: Versioned<State>) => void
}

/**
 * Stores rooms with a state and a timer in PostgreSQL, with optimistic locking.
 *
 * A timer that is due fires before any other update, so a late bid cannot win. The result of
 * `onTimer` is saved once per `dueAt`, by whichever node is first, even if the node that set the
 * timer has crashed.
 */
export class RoomStore<State extends RoomState> {
  readonly #db: Pool
  readonly #rules: Rules<State>
  /** The last pending update of each room, so that updates on one node do not conflict. */
  readonly #pending = new Map<string, Promise<unknown>>()

  constructor (db: Pool, rules: Rules<State>) {
    this.#db = db
    this.#rules = rules
  }

  /** Returns a room's current state. It creates the room, or fires its timer, if necessary. */
  read (id: string): Promise<Versioned<State>> {
    return this.update(id, (state) => state)
  }

  /**
   * Applies `change` to a room's current state, and returns the result. `change` can throw to
   * reject the update. It runs again after a conflict, so it must have no side effects.
   */
  async update (id: string, change: (state: State) => State): Promise<Versioned<State>> {
    const apply = () => this.#apply(id, change)
    const result = (this.#pending.get(id) ?? Promise.resolve()).then(apply, apply)
    this.#pending.set(id, result)
    try {
      return await result
    } finally {
      if (this.#pending.get(id) === result) {
        this.#pending.delete(id)
      }
    }
  }

  /** Fires the timers that are due. Every node calls this regularly, and one of them wins. */
  async fireTimers (): Promise<void> {
    const { rows } = await this.#db.query<{ id: string }>(
      'SELECT id FROM rooms WHERE due <= now() ORDER BY due LIMIT 100')
    await Promise.all(rows.map(({ id }) => this.read(id)))
  }

  async #apply (id: string, change: (state: State) => State): Promise<Versioned<State>> {
    while (true) {
      const { rows: [room] } = await this.#db.query<{
        version: number, state: State, isDue: boolean | null
      }>('SELECT version, state, due <= now() AS "isDue" FROM rooms WHERE id = $1', [id])

      if (room === undefined) {
        await this.#save(id, this.#rules.create(id), 1)
      } else if (room.isDue === true) {
        await this.#save(id, this.#rules.onTimer(room.state), room.version + 1)
      } else {
        const next = change(room.state)
        if (next === room.state) {
          return { ...next, version: room.version }
        }
        if (await this.#save(id, next, room.version + 1)) {
          return { ...next, version: room.version + 1 }
        }
      }
    }
  }

  /** Returns false if another node has saved this version first. */
  async #save (id: string, state: State, version: number): Promise<boolean> {
    const due = state.dueAt === null ? null : new Date(state.dueAt)
    const { rowCount } = await this.#db.query(`
      INSERT INTO rooms VALUES ($1, $2, $3, $4)
      ON CONFLICT (id) DO UPDATE SET version = $2, state = $3, due = $4
      WHERE rooms.version = $2 - 1`, [id, version, state, due])
    if (rowCount === 0) {
      return false
    }
    this.#rules.onSaved(id, { ...state, version })
    return true
  }
}
