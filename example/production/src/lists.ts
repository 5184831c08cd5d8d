import { z } from 'zod'
import { Id, procedure, Text } from './procedure.ts'
import { writeOnce } from './write-once.ts'

export const lists = {
  mine: procedure.query({
    output: z.array(z.object({ id: Id, name: z.string() })),
    async handler (_input, { server, state }) {
      const { rows } = await server.pg.query(
        'SELECT id, name FROM lists JOIN members ON list_id = id WHERE user_id = $1 ORDER BY id',
        [state.user]
      )
      return rows
    }
  }),

  create: procedure.mutation({
    input: z.strictObject({ name: Text }),
    output: Id,
    handler: ({ name }, call) => writeOnce(call, null, async (db) => {
      const { rows: [list] } = await db.query(
        'INSERT INTO lists (name) VALUES ($1) RETURNING id',
        [name]
      )
      await db.query(
        'INSERT INTO members (list_id, user_id, is_owner) VALUES ($1, $2, true)',
        [list.id, call.state.user]
      )
      return list.id
    })
  })
}
