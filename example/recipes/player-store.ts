import { randomUUID } from 'node:crypto'
import type { Pool } from 'pg'

export const CREATE_TABLE = `
  CREATE TABLE players (
    name text PRIMARY KEY,
    session text NOT NULL, -- the only session that may connect
    newest text,           -- the address of the newest connection, until it has ended
    previous text,         -- the address of the connection that it replaces
    writer text,           -- the address of the only connection that may save
    progress jsonb NOT NULL
  )`

export interface Progress {
  steps: number
  coins: number
  /** The refs of the latest payments, which identify a retried one. */
  payments: string[]
}

const NEW_PLAYER: Progress = { steps: 0, coins: 10, payments: [] }

/** Stores each player's progress, and decides which connection owns it. */
export class PlayerStore {
  readonly #db: Pool

  constructor (db: Pool) {
    this.#db = db
  }

  /** Returns a new session, and ends the previous one. */
  async startSession (name: string): Promise<string> {
    const session = randomUUID()
    await this.#db.query(`
      INSERT INTO players (name, session, progress) VALUES ($1, $2, $3)
      ON CONFLICT (name) DO UPDATE SET session = $2`, [name, session, NEW_PLAYER])
    return session
  }

  /**
   * Registers a connection, and returns the one that it replaces. Returns undefined if the session
   * has ended. This is one statement, so concurrent connections each replace a different one.
   */
  async register (name: string, session: string, address: string) {
    const { rows } = await this.#db.query<{ previous: string | null }>(`
      UPDATE players SET previous = newest, newest = $3
      WHERE name = $1 AND session = $2
      RETURNING previous`, [name, session, address])
    return rows[0]
  }

  /** Call it after a connection's last save, so that the next one has nothing to replace. */
  async unregister (name: string, address: string): Promise<void> {
    await this.#db.query(
      'UPDATE players SET newest = NULL WHERE name = $1 AND newest = $2', [name, address])
  }

  /** Loads the progress. From now on only the newest connection can save. */
  async takeOver (name: string): Promise<Progress> {
    const { rows } = await this.#db.query<{ progress: Progress }>(
      'UPDATE players SET writer = newest WHERE name = $1 RETURNING progress', [name])
    return rows[0]?.progress ?? NEW_PLAYER
  }

  /** Returns false if another connection has taken over. */
  async save (name: string, address: string, progress: Progress): Promise<boolean> {
    const { rowCount } = await this.#db.query(
      'UPDATE players SET progress = $3 WHERE name = $1 AND writer = $2', [name, address, progress])
    return rowCount === 1
  }
}
