// Lost replies, and attempts that race or overtake each other, with `@fastify/postgres`.
import createError from '@fastify/error'
import fastifyPostgres from '@fastify/postgres'
import type { PoolClient } from 'pg'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { createWriteOnce, writeOnceSchema } from '../../../src/engines/postgres-engine.ts'
import { createCaller } from '../../../src/index.ts'
import {
  createDatabase, startPostgres, type PostgresServer
} from '../../helpers/brokers/postgres.ts'
import { SECRET, type UserCall } from '../../helpers/brokers/write-once.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { openTab, procedure } from '../../helpers/manual/procedure-blocks.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const RETRY = { retry: true }
const OVERTAKEN = { name: 'ReplyError', statusCode: 409, code: 'FST_WEBSOCK_OVERTAKEN' }
const NoSuchLine = createError('NO_SUCH_LINE', 'Your cart has no such line', 404)

const writeOnce = createWriteOnce<UserCall, PoolClient>({
  secret: SECRET,
  user: (call) => call.state.user,
  transaction: (work, call) => call.server.pg.transact(work)
})

/** Each call takes the next of `obstacles` before it writes, and fails if that throws. */
function createProcedures (obstacles: Array<() => unknown>): any {
  const obstructed = procedure.use(async () => { await obstacles.shift()?.() })
  return {
    addLine: obstructed.mutation({
      input: z.object({ item: z.string() }),
      handler: ({ item }: any, call) => writeOnce(call, null, async (db: PoolClient) => {
        const { rows: [line] } = await db.query(
          'INSERT INTO cart_lines (owner, item, quantity) VALUES ($1, $2, 1) RETURNING id',
          [call.state.user, item]
        )
        return line.id
      })
    }),
    setQuantity: obstructed.mutation({
      input: z.object({ lineId: z.int(), quantity: z.int() }),
      async handler ({ lineId, quantity }: any, call) {
        await writeOnce(call, `quantity of line ${lineId}`, async (db: PoolClient) => {
          const { rowCount } = await db.query(
            'UPDATE cart_lines SET quantity = $3 WHERE owner = $1 AND id = $2',
            [call.state.user, lineId, quantity]
          )
          if (rowCount === 0) throw new NoSuchLine()
        })
      }
    }),
    writeTwice: procedure.mutation({
      async handler (_input, call) {
        await writeOnce(call, null, async () => {})
        await writeOnce(call, null, async () => {})
      }
    })
  }
}

/** Serves a shopping cart. Ann has the lines 1 and 2, and Bob has line 3. */
async function openCart (t: Test, postgres: PostgresServer) {
  const pool = await createDatabase(t, postgres)
  await pool.query(writeOnceSchema())
  await pool.query(`
    CREATE TABLE cart_lines (id serial, owner text, item text, quantity int);
    INSERT INTO cart_lines (owner, quantity) VALUES ('ann', 1), ('ann', 1), ('bob', 1)`)

  const obstacles: Array<() => unknown> = []
  const procedures = createProcedures(obstacles)
  const server = await startServer(t, async (app) => {
    await app.register(fastifyPostgres, { ...pool.options })
    app.get('/', { websocketHandler: { init: ({ query }, ws) => ws.ok(query), procedures } })
  }, { websock: { heartbeatIntervalMs: 0 } })

  return {
    pool,
    server,
    obstacles,
    callerOf: (user: string): any =>
      createCaller(procedures, { server: server.app, state: { user } } as never),
    async quantities (): Promise<number[]> {
      const { rows } = await pool.query('SELECT quantity FROM cart_lines ORDER BY id')
      return rows.map(({ quantity }) => quantity)
    },
    /** Makes the next update fail inside its transaction. A rollback does not undo `nextval`. */
    failNextUpdate: () => pool.query(`
      CREATE SEQUENCE updates;
      CREATE FUNCTION fail_once() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF nextval('updates') = 1 THEN RAISE 'deadlock detected'; END IF;
        RETURN NEW;
      END $$;
      CREATE TRIGGER fail BEFORE UPDATE ON cart_lines FOR EACH ROW EXECUTE FUNCTION fail_once()`),
    /** Blocks all writes to the cart, until the result is called. */
    async lock (): Promise<() => Promise<unknown>> {
      const blocker = await pool.connect()
      t.teardown(() => blocker.release(true))
      await blocker.query('BEGIN; LOCK cart_lines IN SHARE MODE')
      return () => blocker.query('COMMIT')
    },
    untilBlocked: (count: number) => until(async () => {
      return (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount === count
    })
  }
}

type Cart = Awaited<ReturnType<typeof openCart>>

/** Opens a tab whose first connection delivers its calls, but none of their replies. */
async function openDeafTab (t: Test, { server }: Cart) {
  const tab = openTab(t, server)
  await until(() => tab.client.getSnapshot().status === 'open')
  tab.stopReading()
  return tab
}

void t.test('writeOnce', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)

  for (const retry of [true, false]) {
    await t.test(`rejects a retry that a write with retry: ${retry} has overtaken`, async (t) => {
      const cart = await openCart(t, postgres)
      await cart.failNextUpdate()
      const { api, abandonSocket } = await openDeafTab(t, cart)
      const outcomes = Promise.allSettled([
        api.setQuantity({ lineId: 1, quantity: 3 }, RETRY),
        api.setQuantity({ lineId: 1, quantity: 2 }, { retry })
      ])
      await until(async () => (await cart.quantities())[0] === 2)
      abandonSocket()

      const [first, second] = await outcomes
      t.has(first, { reason: OVERTAKEN })
      t.has(second, retry ? { status: 'fulfilled' } : { reason: { code: 'lost' } })
      t.strictSame(await cart.quantities(), [2, 1, 1])
    })
  }

  await t.test('applies a retry after a later write to another line', async (t) => {
    const cart = await openCart(t, postgres)
    await cart.failNextUpdate()
    const { api, abandonSocket } = await openDeafTab(t, cart)
    const saved = Promise.all([
      api.setQuantity({ lineId: 1, quantity: 3 }, RETRY),
      api.setQuantity({ lineId: 2, quantity: 2 }, RETRY)
    ])
    await until(async () => (await cart.quantities())[1] === 2)
    t.strictSame(await cart.quantities(), [1, 2, 1])
    abandonSocket()
    await saved
    t.strictSame(await cart.quantities(), [3, 2, 1])
  })

  await t.test('applies a retried insert after a later one', async (t) => {
    const cart = await openCart(t, postgres)
    cart.obstacles.push(() => { throw new Error('The database is unavailable') })
    const { api, abandonSocket } = await openDeafTab(t, cart)
    const ids = Promise.all(['tea', 'milk'].map((item) => api.addLine({ item }, RETRY)))
    await until(async () => (await cart.quantities()).length === 4)
    abandonSocket()
    t.strictSame(await ids, [5, 4])
  })

  await t.test('confirms the retries of committed calls, and repeats no write', async (t) => {
    const cart = await openCart(t, postgres)
    const { api, abandonSocket } = await openDeafTab(t, cart)
    const results = Promise.all([
      api.addLine({ item: 'tea' }, RETRY),
      api.setQuantity({ lineId: 1, quantity: 3 }, RETRY),
      api.setQuantity({ lineId: 1, quantity: 2 }, RETRY)
    ])
    await until(async () => (await cart.quantities())[0] === 2)
    await cart.pool.query('UPDATE cart_lines SET quantity = 9 WHERE id = 1')
    abandonSocket()
    t.strictSame(await results, [4, undefined, undefined])
    t.strictSame(await cart.quantities(), [9, 1, 1, 1])
    t.strictSame(cart.server.logs, [])
  })

  await t.test('a retry beside its first attempt returns the same id', async (t) => {
    const cart = await openCart(t, postgres)
    const unlock = await cart.lock()
    const { api, abandonSocket } = openTab(t, cart.server)
    const id = api.addLine({ item: 'tea' }, RETRY)
    await cart.untilBlocked(1)
    abandonSocket()
    await cart.untilBlocked(2)
    await unlock()
    t.equal(await id, 4)
    t.strictSame(await cart.quantities(), [1, 1, 1, 1])
    t.strictSame(cart.server.logs, [])
  })

  await t.test('a retry writes if the attempt beside it rolls back', async (t) => {
    const cart = await openCart(t, postgres)
    await cart.failNextUpdate()
    const unlock = await cart.lock()
    const { api, abandonSocket } = openTab(t, cart.server)
    const saved = api.setQuantity({ lineId: 1, quantity: 3 }, RETRY)
    await cart.untilBlocked(1)
    abandonSocket()
    await cart.untilBlocked(2)
    await unlock()
    await saved
    t.strictSame(await cart.quantities(), [3, 1, 1])
  })

  await t.test('rejects an earlier call that arrives during a later write', async (t) => {
    const cart = await openCart(t, postgres)
    const unlock = await cart.lock()
    const set = (quantity: number, number: number): Promise<void> => cart.callerOf('ann')
      .setQuantity({ lineId: 1, quantity }, { sequence: { sender: 'tab', number } })
    const later = set(2, 10 ** 15 - 1)
    await cart.untilBlocked(1)
    const earlier = t.rejects(set(3, 1), { statusCode: 409, code: 'FST_WEBSOCK_OVERTAKEN' })
    await cart.untilBlocked(2)
    await unlock()
    await Promise.all([later, earlier])
    t.strictSame(await cart.quantities(), [2, 1, 1])
  })

  await t.test('a delayed first attempt does not overwrite a later change', async (t) => {
    const cart = await openCart(t, postgres)
    const firstAttempt = gate()
    cart.obstacles.push(() => firstAttempt.opened)
    const set = (quantity: number, ref: string): Promise<void> =>
      cart.callerOf('ann').setQuantity({ lineId: 1, quantity }, { ref })
    const delayed = set(3, 'first')
    await set(3, 'first')
    await set(2, 'second')
    firstAttempt.open()
    await delayed
    t.strictSame(await cart.quantities(), [2, 1, 1])
  })

  await t.test('a user who sends the sender and ref of another blocks nothing', async (t) => {
    const cart = await openCart(t, postgres)
    // The same target as Ann's, and a write that commits.
    await cart.pool.query("INSERT INTO cart_lines VALUES (1, 'bob', 'tea', 1)")
    const set = (user: string, quantity: number, number: number): Promise<void> =>
      cart.callerOf(user)
        .setQuantity({ lineId: 1, quantity }, { ref: 'same', sequence: { sender: 'tab', number } })
    await set('bob', 7, 1000)
    await set('ann', 3, 1)
    const { rows } = await cart.pool.query(
      'SELECT owner, quantity FROM cart_lines WHERE id = 1 ORDER BY owner'
    )
    t.strictSame(rows, [{ owner: 'ann', quantity: 3 }, { owner: 'bob', quantity: 7 }])
  })

  await t.test('does not compare the numbers of two tabs', async (t) => {
    const cart = await openCart(t, postgres)
    const { api } = openTab(t, cart.server)
    for (const quantity of [2, 3]) await api.setQuantity({ lineId: 1, quantity })
    await openTab(t, cart.server).api.setQuantity({ lineId: 1, quantity: 4 })
    t.strictSame(await cart.quantities(), [4, 1, 1])
  })

  await t.test('records nothing of a failed call, and keeps procedures apart', async (t) => {
    const cart = await openCart(t, postgres)
    const { api } = openTab(t, cart.server)
    const options = { ref: 'same' }
    const notFound = { name: 'ReplyError', statusCode: 404 }
    await t.rejects(api.setQuantity({ lineId: 3, quantity: 5 }, options), notFound)
    await api.setQuantity({ lineId: 1, quantity: 5 }, options)
    t.equal(await api.addLine({ item: 'tea' }, options), 4)
    t.strictSame(await cart.quantities(), [5, 1, 1, 1])
  })

  await t.test('fails a call with a second writeOnce, instead of skipping it', async (t) => {
    const cart = await openCart(t, postgres)
    const { api } = openTab(t, cart.server)
    await t.rejects(api.writeTwice(), { name: 'ReplyError', statusCode: 500 })
  })
})
