// Runs the SQL of "Live data", "Disconnects and heartbeats" and the outbox recipe.
import t from 'tap'
import { createDatabase, startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'

void t.test('the SQL of the manual', { skip: skipWithout('postgres') }, async (t) => {
  const db = await createDatabase(t, await startPostgres(t))

  await t.test('concurrent renames get distinct versions, and the highest is stored', async (t) => {
    await db.query(`
      CREATE TABLE cards (board_id text, id text, title text, version int, is_deleted boolean);
      INSERT INTO cards VALUES ('b1', 'c1', 'new', 1, false), ('b1', 'deleted', 'old', 2, true)`)
    const sql = findCodeBlock('docs/guides/live-data.md', 'UPDATE cards')
    const rename = async (...values: string[]) => (await db.query(sql, values)).rows[0]

    const cards = await Promise.all(['a', 'b', 'c'].map((title) => rename('b1', 'c1', title)))
    cards.sort((first, second) => first.version - second.version)
    t.strictSame(cards.map(({ version }) => version), [2, 3, 4])
    const { rows } = await db.query("SELECT id, title, version FROM cards WHERE id = 'c1'")
    t.strictSame(cards.at(-1), { ...rows[0], isDeleted: false })
    t.equal(await rename('b1', 'deleted', 'back'), undefined)
    t.equal(await rename('b2', 'c1', 'from another board'), undefined)
  })

  await t.test('a draft rejects only the text of an older connection', async (t) => {
    await db.query(`
      CREATE TABLE drafts (id text, text text, opened_at bigint NOT NULL DEFAULT 0);
      INSERT INTO drafts (id) VALUES ('d1')`)
    const sql = findCodeBlock('docs/guides/disconnects.md', 'UPDATE drafts')
    const save = async (text: string, openedAt: number) =>
      (await db.query(sql, [text, openedAt, 'd1'])).rowCount

    const now = Date.now()
    t.equal(await save('first', now), 1)
    t.equal(await save('second', now), 1)
    t.equal(await save('older', now - 1), 0)
    t.strictSame((await db.query('SELECT text FROM drafts')).rows, [{ text: 'second' }])
  })

  await t.test('the outbox gets no message for a deleted order', async (t) => {
    const page = 'example/recipes/transactional-outbox.md'
    await db.query(findCodeBlock(page, 'CREATE TABLE outbox'))
    await db.query("CREATE TABLE orders AS SELECT 42 AS id, 7 AS customer_id, 'new' AS status")
    const pay = findCodeBlock(page, 'UPDATE orders')

    await db.query(pay)
    await db.query('DELETE FROM orders')
    await db.query(pay)
    t.strictSame((await db.query('SELECT topic, message FROM outbox')).rows, [
      { topic: 'customer-orders 7', message: { event: 'order', id: 42, status: 'paid' } }
    ])
  })
})
