// What the manual says about the refs that a client chooses for `writeOnce`.
import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { writeOnceSchema } from '../../../src/engines/postgres-engine.ts'
import { typed } from '../../../src/index.ts'
import {
  createDatabase, startPostgres, type PostgresServer
} from '../../helpers/brokers/postgres.ts'
import { driverOfPg, NOTES, readNotes, writeOnceOf } from '../../helpers/brokers/write-once.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { openTab, procedure, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'
import { until } from '../../helpers/until.ts'

const MINIMAL_CLIENT = findCodeBlock('example/recipes/minimal-client.md', 'unanswered')

/** Serves the procedures that the printed clients call. */
async function serveNotes (t: Test, postgres: PostgresServer) {
  const pool = await createDatabase(t, postgres)
  await pool.query(writeOnceSchema())
  await pool.query(NOTES)
  const driver = driverOfPg(pool)
  const writeOnce = writeOnceOf(driver)

  const add = procedure.mutation({
    input: typed<{ text: string }>(),
    handler: ({ text }, call) => writeOnce(call, null, async (db) => {
      await driver.insertNote(db, text)
    })
  })
  const replace = procedure.mutation({
    input: typed<{ text: string }>(),
    handler: ({ text }, call) => writeOnce(call, 'note', async (db) => {
      await db.query('UPDATE notes SET text = $1', [text])
    })
  })
  const watch = procedure.join({ input: typed(), handler () {} })
  const server = await serveProcedures(t, { watch, say: add, notes: { add, replace } })
  return { pool, server, url: server.url('/?user=ann') }
}

/** Starts the minimal client afresh, sends the texts, and returns the failures that it prints. */
async function bootAndSay (t: Test, program: string, url: string, texts: string[]) {
  const printed: string[] = []
  class LocalSocket extends WebSocket {
    constructor () {
      super(url)
      t.teardown(() => this.terminate())
    }
  }
  const { say, unanswered } = runInNewContext(`${program};({ say, unanswered })`, {
    WebSocket: LocalSocket,
    crypto,
    console: { log: (line: string) => printed.push(line) },
    setTimeout () {}
  }) as { say: (text: string) => void, unanswered: Map<string, string> }
  for (const text of texts) say(text)
  await until(() => unanswered.size === 0, 'not answered')
  return printed.filter((line) => line.startsWith('failed'))
}

void t.test('refs and writeOnce', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)

  await t.test('the minimal client loses no write across restarts', async (t) => {
    const { pool, url } = await serveNotes(t, postgres)
    for (const last of ['b', 'c', 'd']) {
      t.strictSame(await bootAndSay(t, MINIMAL_CLIENT, url, ['a', last]), [])
    }
    t.strictSame(await readNotes(pool), ['a', 'a', 'a', 'b', 'c', 'd'])
  })

  await t.test('with a counter, its writes are skipped or rejected after a restart', async (t) => {
    const { pool, url } = await serveNotes(t, postgres)
    const counting = `let count = 0\n${MINIMAL_CLIENT.replace('crypto.randomUUID()', '++count')}`
    t.strictSame(await bootAndSay(t, counting, url, ['a', 'b']), [])
    const failures = await bootAndSay(t, counting, url, ['a', 'c'])
    t.strictSame(failures, ['failed: FST_WEBSOCK_REF_REUSED'])
    t.strictSame(await readNotes(pool), ['a', 'b'])
  })

  await t.test('each run of the wscat command is a new write', async (t) => {
    const { pool, url } = await serveNotes(t, postgres)
    const page = readPage('docs/guides/debugging.md')
    const [, frame = ''] = /^npx wscat .* -x '([^']+)'$/m.exec(page)!
    for (let run = 0; run < 2; run++) {
      const client = await connect(t, url)
      t.strictSame(await client.askJson(JSON.parse(frame)), { $reply: null })
    }
    t.strictSame(await readNotes(pool), ['Hello', 'Hello'])
  })

  await t.test('a failed write that is repeated with its ref overwrites a later one', async (t) => {
    const { pool, server } = await serveNotes(t, postgres)
    const { api } = openTab(t, server)
    await api.notes.add({ text: 'draft' })
    const saveOlder = () => api.notes.replace({ text: 'older' }, { retry: true, ref: 'own' })

    await pool.query("ALTER TABLE notes ADD CONSTRAINT obstacle CHECK (text <> 'older')")
    await t.rejects(saveOlder(), { name: 'ReplyError', statusCode: 500 })
    await pool.query('ALTER TABLE notes DROP CONSTRAINT obstacle')
    await api.notes.replace({ text: 'newer' })
    await saveOlder()
    t.strictSame(await readNotes(pool), ['older'])
  })
})
