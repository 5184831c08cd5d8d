import type { FastifyInstance } from 'fastify'
import type { Pool } from 'pg'

// CREATE TABLE rooms (id text PRIMARY KEY, version int, state jsonb, due timestamptz)

interface Rules<State, Change> {
  readonly create: (id: string) => State
  /** The next state, or undefined to leave it. It may run again for one change: only compute. */
  readonly change: (state: State, change: Change | 'due') => State | undefined
}

interface Row<State> { version: number, state: State, isDue: boolean }

/**
 * Rooms with a state and a timer, on any number of nodes. The returned function makes a change, and
 * resolves with the newest state. At the time `due` of a state, `change` is called with 'due'.
 */
export function createRooms<State extends { due?: number | undefined }, Change extends object> (
  app: FastifyInstance, db: Pool, { create, change }: Rules<State, Change>
): (id: string, wanted?: Change) => Promise<State & { version: number }> {
  const queues = new Map<string, Promise<unknown>>()

  async function run (id: string, wanted?: Change): Promise<State & { version: number }> {
    for (;;) {
      const { rows } = await db.query<Row<State>>(
        'SELECT version, state, due <= now() AS "isDue" FROM rooms WHERE id = $1', [id])
      const room = rows[0] ?? { version: 0, state: create(id), isDue: false }
      const next = room.isDue ? 'due' : wanted             // a timer that is due comes first
      const changed = next && change(room.state, next)
      if (changed === undefined && room.version > 0) return { ...room.state, version: room.version }
      const state = { ...(changed ?? room.state), version: room.version + 1 }
      const { rowCount } = await db.query(`INSERT INTO rooms VALUES ($1, $2, $3, $4)
        ON CONFLICT (id) DO UPDATE SET version = $2, state = $3, due = $4
        WHERE rooms.version = $2 - 1`, [id, state.version, state, state.due && new Date(state.due)])
      if (rowCount === 0) continue                         // another node was faster
      app.websock.broadcast(id, state)
      if (next === wanted) return state
    }
  }

  /** One change of a room after the other. */
  function make (id: string, wanted?: Change): Promise<State & { version: number }> {
    const made = (queues.get(id) ?? Promise.resolve()).then(() => run(id, wanted))
    const settled = made.catch(() => {}).finally(() => {
      if (queues.get(id) === settled) queues.delete(id)
    })
    queues.set(id, settled)
    return made
  }

  const timer = setInterval(() => {                        // on each node: one of them is first
    db.query<{ id: string }>('SELECT id FROM rooms WHERE due <= now() LIMIT 100')
      .then(({ rows }) => Promise.all(rows.map(({ id }) => make(id))))
      .catch((error: unknown) => app.log.error(error))
  }, 250)
  app.addHook('onClose', async () => clearInterval(timer))
  return make
}
