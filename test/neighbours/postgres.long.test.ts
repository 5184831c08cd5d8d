import fastifyPostgres from '@fastify/postgres'
import type { PoolClient } from 'pg'
import t from 'tap'
import { startPostgres } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import { apiOf, openClient } from '../helpers/client/open-client.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { startServer } from '../helpers/server.ts'
import { errorOf, until } from '../helpers/until.ts'

void t.test('@fastify/postgres', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)
  await postgres.query('CREATE TABLE notes (text text)')
  const takeNotes = () => postgres.query('DELETE FROM notes RETURNING text')
  const insert = (client: PoolClient, text: string) =>
    client.query('INSERT INTO notes VALUES ($1)', [text])

  await t.test('the route option transact commits and releases before init', async (t) => {
    let seenByInit: object | undefined
    const { url } = await startServer(t, async (app) => {
      await app.register(fastifyPostgres, { connectionString: postgres.url })
      app.get('/', {
        pg: { transact: true },
        async onSend (request) { await insert(request.pg!, 'from a hook') },
        websocketHandler: {
          async init ({ request }) {
            const next = await app.pg.connect()
            next.release()
            seenByInit = { isInPool: next === request.pg, committed: await takeNotes() }
          }
        }
      })
    })
    openClient(t, url('/'))
    await until(() => seenByInit !== undefined)
    t.strictSame(seenByInit, { isInPool: true, committed: [{ text: 'from a hook' }] })
  })

  await t.test('app.pg.transact gives each of two parallel calls a transaction', async (t) => {
    let inserted = 0
    const add = procedure.mutation({
      input: { type: 'string' },
      concurrent: true,
      handler: (text, { server }) => server.pg.transact(async (client: PoolClient) => {
        await insert(client, text)
        inserted++
        await until(() => inserted === 2)
        if (text === 'bad') throw new Error('roll back')
      })
    })
    const { url } = await startServer(t, async (app) => {
      await app.register(fastifyPostgres, { connectionString: postgres.url })
      app.get('/', { websocketHandler: { procedures: { add } } } as never)
    })
    const api = apiOf(openClient(t, url('/')))
    await Promise.all([api.add('good'), errorOf(api.add('bad'))])
    t.strictSame(await takeNotes(), [{ text: 'good' }])
  })
})
