import { createHmac } from 'node:crypto'
import { inspect } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Pool, PoolClient } from 'pg'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { createWriteOnce, writeOnceSchema } from '../../../src/engines/postgres-engine.ts'
import { createCaller, typed, type WebsockOptions } from '../../../src/index.ts'
import {
  createDatabase, createPool, startPgBouncer, startPostgres, type PostgresServer
} from '../../helpers/brokers/postgres.ts'
import {
  checkDriver, driverOfPg, NOTES, readNotes, SECRET, serveMutation, untilBlocked, writeOnceOf,
  type UserCall
} from '../../helpers/brokers/write-once.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { openTab, procedure, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'
import { gate } from '../../helpers/until.ts'

const skip = skipWithout('postgres')
const REUSED = { statusCode: 422, code: 'FST_WEBSOCK_REF_REUSED' }
const misuse = (message: RegExp) => ({ code: 'FST_WEBSOCK_INVALID_WRITE', message })

type Options = Parameters<typeof writeOnceOf<PoolClient>>[1]

async function createTables (t: Test, postgres: PostgresServer): Promise<Pool> {
  const pool = await createDatabase(t, postgres)
  await pool.query(`${writeOnceSchema()} ${NOTES}`)
  return pool
}

/** Serves a mutation that adds a note, and returns what `finish` does. */
function serveNotes (
  t: Test, pool: Pool, options: Options = {}, finish = (_db: PoolClient): unknown => 'saved'
) {
  const driver = driverOfPg(pool)
  const writeOnce = writeOnceOf(driver, options)
  return serveMutation(t, (_input, call) => writeOnce(call, null, async (db) => {
    await driver.insertNote(db, 'note')
    return finish(db)
  }))
}

/** Serves a mutation that counts its writes. */
function serveCounter (
  t: Test, pool: Pool, input: object, websock: WebsockOptions = {}, concurrent = false
) {
  const writeOnce = writeOnceOf(driverOfPg(pool))
  let writes = 0
  const handler = (given: any, call: UserCall): Promise<number> => {
    given.changedByHandler = writes
    return writeOnce(call, null, async () => ++writes)
  }
  const save = procedure.mutation({ input, output: typed(), concurrent, handler } as never)
  return serveProcedures(t, { save }, websock)
}

async function countRows (pool: Pool, table: string): Promise<number | null> {
  return (await pool.query(`SELECT FROM ${table}`)).rowCount
}

void t.test('createWriteOnce checks its options, and never shows the secret', async (t) => {
  const valid = { secret: SECRET, user: () => 'ann', transaction: () => Promise.resolve('') }
  const create = (options: object) => () => createWriteOnce({ ...valid, ...options })
  for (const name of ['secret', 'user', 'transaction']) {
    const message = new RegExp(`\`${name}\` of createWriteOnce must be .* got undefined`)
    t.throws(create({ [name]: undefined }), { code: 'FST_WEBSOCK_INVALID_OPTION', message })
  }
  t.throws(create({ secret: 'hunter2' }), { message: /at least 32 characters, got 7 characters$/ })
  t.throws(create({ secret: Buffer.alloc(32) }), { message: /got object$/ })
  t.throws(create({ keepMs: 3_599_999 }), { code: 'FST_WEBSOCK_INVALID_OPTION' })
  t.throws(create({ keep: 1 }), { code: 'FST_WEBSOCK_UNKNOWN_OPTION' })
})

void t.test('writeOnce', { skip }, async (t) => {
  const postgres = await startPostgres(t)

  await t.test('works with pg', async (t) => {
    const pool = await createDatabase(t, postgres)
    await checkDriver(t, pool, driverOfPg(pool))
  })

  await t.test('works with pg through PgBouncer', { skip: skipWithout('pgbouncer') }, async (t) => {
    const pool = await createDatabase(t, postgres)
    const port = (await startPgBouncer(t, postgres, 'transaction')).options.port!
    await checkDriver(t, pool, driverOfPg(createPool(t, port, { database: pool.options.database })))
  })

  await t.test('gives every attempt the same result', async (t) => {
    const pool = await createTables(t, postgres)
    const writeOnce = writeOnceOf(driverOfPg(pool))
    const at = new Date('2027-01-08T12:00:00.123Z')
    const results = [
      undefined, null, 0, '', false, 'null', at, at.toISOString(), [at, [at]], '\ud800',
      { id: 1, dates: { id: 1 }, $dates: 1, digest: 'none', 7: at }
    ]
    const received: unknown[] = []
    const { save } = await serveMutation(t, async (index, call) => {
      received.push(await writeOnce(call, null, async () => results[index]))
    })
    for (const [index, result] of results.entries()) {
      await save(index, { ref: `${index}` })
      await save(index, { ref: `${index}` })
      t.strictSame(received.splice(0), [result, result])
    }
  })

  await t.test('stores the dates of another realm, as under Jest', async (t) => {
    const writeOnce = writeOnceOf(driverOfPg(await createTables(t, postgres)))
    const { save } = await serveMutation(t, (time, call) =>
      writeOnce(call, null, async () => runInNewContext('({ at: new Date(time) })', { time })))
    const results = [await save(5, { ref: 'a' }), await save(5, { ref: 'a' })]
    t.strictSame(results, [{ at: new Date(5) }, { at: new Date(5) }])
    await t.rejects(save('never', { ref: 'b' }), misuse(/convert the invalid Date at `at`$/))
  })

  await t.test('rolls back a write whose result would change in a retry', async (t) => {
    const pool = await createTables(t, postgres)
    class Money { toJSON (): number { return 250 } }
    const results = {
      Map: new Map(),
      Buffer: Buffer.from('tea'),
      Money: new Money(),
      bigint: 1n,
      NaN,
      'invalid Date': new Date(NaN),
      function: () => {},
      undefined
    }
    for (const [name, value] of Object.entries(results)) {
      const { save } = await serveNotes(t, pool, {}, () => ({ values: [value] }))
      await t.rejects(save({}), misuse(new RegExp(`convert the ${name} at \`0\`$`)))
    }
    t.strictSame(await readNotes(pool), [])
  })

  await t.test('compares the input as it was sent', async (t) => {
    const pool = await createTables(t, postgres)
    const schemas = [
      { type: 'object', properties: { a: { type: 'integer' } } },
      { type: 'object', properties: { a: { type: 'integer' }, currency: { default: 'EUR' } } },
      z.looseObject({ at: z.date(), id: z.string().default(() => crypto.randomUUID()) }),
      z.looseObject({}).refine(async () => true)
    ]
    const at = new Date(0)
    for (const [index, schema] of schemas.entries()) {
      const { api } = openTab(t, await serveCounter(t, pool, schema, {}, index % 2 === 0))
      t.equal(await api.save({ a: 1, at, b: { c: 2, d: 3 } }, { ref: 'same' }), 1)
      t.equal(await api.save({ b: { d: 3, c: 2 }, at, a: 1 }, { ref: 'same' }), 1)
      await t.rejects(api.save({ a: 1, at, b: { c: 3, d: 2 } }, { ref: 'same' }), REUSED)
    }
    const { save } = await serveNotes(t, pool)
    t.equal(await save({ a: 1, at, b: { c: 2, d: 3 } }, { ref: 'same' }), 1, 'from createCaller')
    t.equal(await countRows(pool, 'handled_calls'), 1)
  })

  await t.test('rejects a reused ref of a client that sends a sequence', async (t) => {
    const server = await serveCounter(t, await createTables(t, postgres), typed())
    const client = await connect(t, server.url('/?user=ann'))
    for (const cents of [100, 200]) {
      const call = { $call: 'save', ref: 1, sequence: 'a:1', input: { cents } }
      client.socket.send(JSON.stringify(call))
    }
    t.has(await client.nextJson(), { result: 1 })
    t.has(await client.nextJson(), { error: REUSED })
  })

  await t.test('tells apart all inputs that a codec can decode', async (t) => {
    const codec = { opcode: 'binary', encode: serialize, decode: deserialize } as const
    const server = await serveCounter(t, await createTables(t, postgres), typed(), { codec })
    const client = await connect(t, server.url('/?user=ann'))
    const call = async (ref: string, value: unknown): Promise<any> => {
      client.socket.send(serialize({ $call: 'save', ref, input: { value } }))
      return deserialize(await client.next() as Buffer)
    }
    // As a tree, it would have 2 ** 25 leaves.
    let shared: unknown[] = []
    for (let level = 0; level < 25; level++) shared = [shared, shared]
    const values = [
      undefined, null, NaN, Infinity, 1, 1n, '1', [], {}, [1], [[1]], [[], 1], { 0: 1 }, ['a'],
      { a: undefined }, { bigint: '1' }, Buffer.of(1), Buffer.of(2), Uint8Array.of(3).buffer,
      new Map([[1, 1]]), new Map([[1, 2]]), new Set([1]), new Set([2]), new Date(1), new Date(2),
      /a/, /b/, '\ud800', '\ud801', shared
    ]
    const confused: string[] = []
    for (const [index, value] of values.entries()) {
      await call(`${index}`, value)
      for (const other of values.slice(index)) {
        const isAccepted = (await call(`${index}`, other)).error?.code !== REUSED.code
        if (isAccepted !== Object.is(other, value)) confused.push(inspect([value, other]))
      }
    }
    t.strictSame(confused, [])
  })

  await t.test('decodes a batch again once, and not for each of its calls', async (t) => {
    let decodings = 0
    const decodeAll = (text: string): unknown[] => {
      decodings++
      return JSON.parse(text)
    }
    const codec = { opcode: 'text', encode: JSON.stringify, decodeAll } as const
    const server = await serveCounter(t, await createTables(t, postgres), typed(), { codec })
    const client = await connect(t, server.url('/?user=ann'))
    const calls = Array.from({ length: 50 }, (_, n) => ({ $call: 'save', ref: n, input: { n } }))
    decodings = 0
    client.socket.send(JSON.stringify([...calls, calls[3], { ...calls[3], input: { n: 4 } }]))
    for (const { ref } of [...calls, calls[3]!]) t.has(await client.nextJson(), { result: ref + 1 })
    t.has(await client.nextJson(), { error: REUSED })
    t.ok(decodings < 10, `${decodings} decodings: only a garbage collection adds to the two`)
  })

  await t.test('decodes nothing again for a mutation without writeOnce', async (t) => {
    const texts: string[] = []
    const decode = (text: string): unknown => {
      texts.push(text)
      return JSON.parse(text)
    }
    writeOnceOf(driverOfPg(createPool(t, postgres.port)))
    const save = procedure.mutation({ input: typed(), handler: async () => {} })
    const codec = { opcode: 'text', encode: JSON.stringify, decode } as const
    const { api } = openTab(t, await serveProcedures(t, { save }, { codec }))
    await api.save('the input', { ref: 'mine' })
    t.equal(texts.filter((text) => text.includes('the input')).length, 1)
  })

  await t.test('stores nothing with which a guess of the input can be tested', async (t) => {
    const input = { password: 'hunter2' }
    const store = async (secret: string, ref: string): Promise<any> => {
      const pool = await createTables(t, postgres)
      await (await serveNotes(t, pool, { secret })).save(input, { ref })
      return (await pool.query('SELECT outcome FROM handled_calls')).rows[0].outcome
    }
    const sign = (key: string | Buffer, text: string): Buffer =>
      createHmac('sha256', key).update(text).digest()
    const key = sign(SECRET, 'fastify-websock writeOnce 1')
    const keyId = sign(key, 'key id').toString('base64url').slice(0, 8)
    const mac = sign(key, '["ann","save","a",[["password"],"hunter2"]]')
      .toString('base64url').slice(0, 22)
    t.strictSame(await store(SECRET, 'a'), { id: 'saved', digest: { keyId, mac } })
    t.not((await store(`another ${SECRET}`, 'a')).digest.mac, mac, 'it depends on the secret')
    t.not((await store(SECRET, 'b')).digest.mac, mac, 'no other call can be compared with it')
  })

  await t.test('recognizes a retry after the secret has changed, and warns once', async (t) => {
    const pool = await createTables(t, postgres)
    await (await serveNotes(t, pool)).save({}, { ref: 'a' })
    const { server, save } = await serveNotes(t, pool, { secret: `another ${SECRET}` })
    t.equal(await save({}, { ref: 'a' }), 'saved')
    t.equal(await save({}, { ref: 'a' }), 'saved')
    t.strictSame(await readNotes(pool), ['note'])
    t.equal(server.logs.length, 1)
    t.match(server.logs[0]?.msg, /another `secret`/)
  })

  await t.test('prunes after the first write and every hundredth, in steps', async (t) => {
    const pool = await createTables(t, postgres)
    await pool.query(`
      INSERT INTO handled_calls SELECT 'bob', 'save', n, '{}', now() - interval '61 minutes'
      FROM generate_series(1, 1500) AS n;
      INSERT INTO handled_calls VALUES ('bob', 'save', 'new', '{}', now() - interval '50 min')`)
    const { save } = await serveNotes(t, pool, { keepMs: 3_600_000 })
    const countOfBob = (): Promise<unknown> => countRows(pool, "handled_calls WHERE owner = 'bob'")
    for (let n = 0; n < 100; n++) await save(n)
    t.equal(await countOfBob(), 501)
    await save(100)
    t.equal(await countOfBob(), 1)
  })

  await t.test('confirms the write if pruning fails', async (t) => {
    const pool = await createTables(t, postgres)
    await pool.query(`
      CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'denied'; END $$;
      CREATE TRIGGER fail BEFORE DELETE ON handled_calls EXECUTE FUNCTION fail()`)
    const { server, save } = await serveNotes(t, pool)
    t.equal(await save({}), 'saved')
    t.has(server.logs, [{ callback: 'call.defer', err: { message: 'denied' } }])
  })

  await t.test('warns of a missing index, which the exported SQL adds', async (t) => {
    const pool = await createTables(t, postgres)
    await pool.query('DROP INDEX latest_writes_written_at_idx')
    const before = await serveNotes(t, pool)
    await before.save({})
    t.match(before.server.logs, [{ msg: /an index is missing.*writeOnceSchema/ }])
    await pool.query(writeOnceSchema())
    const after = await serveNotes(t, pool)
    await after.save({})
    t.strictSame(after.server.logs, [])
  })

  await t.test('logs the remedy for a missing table, whatever mapError does', async (t) => {
    const pool = await createTables(t, postgres)
    await pool.query('DROP TABLE latest_writes')
    const writeOnce = writeOnceOf(driverOfPg(pool))
    const save = procedure.mutation({ handler: (_, call) => writeOnce(call, 'a', async () => {}) })
    const procedures = { save }
    const { app } = await serveProcedures(t, procedures)
    const mapError = (): Error => new Error('replaced')
    const caller = createCaller(procedures, { server: app, state: { user: 'ann' }, mapError })
    await t.rejects(caller.save(undefined, { sequence: { sender: 'tab', number: 1 } }), {
      code: 'FST_WEBSOCK_MISSING_TABLE',
      message: /`writeOnceSchema\(\)`: run that SQL in a migration/,
      cause: { code: '42P01' }
    })
  })

  await t.test('saves nothing with wrong options', async (t) => {
    const pool = await createTables(t, postgres)
    const mistakes: Array<[any, RegExp]> = [
      [{ user: () => undefined }, /`user` must return/],
      [{ user: () => '' }, /`user` must return/],
      [{ user: async () => 'ann' }, /`user` must return/],
      [{ transaction: (work: any) => work(pool) }, /must begin a transaction/],
      [{ query: (_db: any, [text]: string[]) => pool.query(text!) }, /`query` must run in it/],
      [{ query: async () => 1 }, /`query` must return/],
      [{ query: async () => [] }, /`query` must return/],
      [{ transaction: (work: any) => work({}) }, /pass the option `query`/]
    ]
    for (const [options, message] of mistakes) {
      await t.rejects((await serveNotes(t, pool, options)).save({}), misuse(message))
    }
    t.strictSame([await readNotes(pool), await countRows(pool, 'handled_calls')], [[], 0])
  })

  await t.test('reports no success if `transaction` hides a failure', async (t) => {
    const pool = await createTables(t, postgres)
    const transaction = (work: any, call: UserCall): any =>
      Promise.resolve(driverOfPg(pool).transaction(work, call)).catch(() => {})
    const { save } = await serveNotes(t, pool, { transaction }, (db) => db.query('wrong'))
    await t.rejects(save({}), misuse(/must return the result of `work`/))
  })

  await t.test('reports no success if the write hides a failed statement', async (t) => {
    const pool = await createTables(t, postgres)
    const { save } = await serveNotes(t, pool, {}, (db) => db.query('wrong').catch(() => {}))
    await t.rejects(save({}), { code: '25P02' })
    t.strictSame(await readNotes(pool), [])
  })

  await t.test('fails a write that commits, and never repeats it', async (t) => {
    const pool = await createTables(t, postgres)
    const { save } = await serveNotes(t, pool, {}, async (db) => { await db.query('COMMIT') })
    await t.rejects(save({}, { ref: 'a' }), misuse(/must not commit or roll back/))
    await t.rejects(save({}, { ref: 'a' }), misuse(/in the middle of its write/))
    t.strictSame(await readNotes(pool), ['note'])
  })

  await t.test('rejects wrong arguments', async (t) => {
    const writeOnce: any = writeOnceOf(driverOfPg(await createTables(t, postgres)))
    const write = async (): Promise<void> => {}
    const procedures = {
      read: procedure.query({ handler: (_, call) => writeOnce(call, null, write) }),
      copy: procedure.mutation({ handler: (_, call) => writeOnce({ ...call }, null, write) }),
      noTarget: procedure.mutation({ handler: (_, call) => writeOnce(call, write) }),
      right: procedure.mutation({ handler: (_, call) => writeOnce(call, null, write) })
    }
    const server = await serveProcedures(t, procedures)
    const caller = createCaller(procedures, { server: server.app, state: { user: 'ann' } })
    await t.rejects(caller.read(), misuse(/the `call` of a mutation/))
    await t.rejects(caller.copy(), misuse(/the `call` of a mutation/))
    await t.rejects(caller.noTarget(), misuse(/the target must be a string or null/))
    const { api } = openTab(t, server)
    await t.rejects(api.right(undefined, { ref: 'a\0' }), { statusCode: 400, message: /NUL/ })
    t.strictSame(server.logs, [])
  })

  await t.test('writes once if `transaction` repeats a serialization failure', async (t) => {
    const pool = await createTables(t, postgres)
    const serializable = driverOfPg(pool, 'BEGIN ISOLATION LEVEL SERIALIZABLE')
    const codes: unknown[] = []
    const transaction = async (work: any, call: UserCall): Promise<string> => {
      try {
        return await serializable.transaction(work, call)
      } catch (error: any) {
        codes.push(error.code)
        return serializable.transaction(work, call)
      }
    }
    const mayEnd = gate()
    const { save } = await serveNotes(t, pool, { transaction }, () => mayEnd.opened.then(() => 7))
    const results = Promise.all([save({}, { ref: 'a' }), save({}, { ref: 'a' })])
    await untilBlocked(pool)
    mayEnd.open()
    t.strictSame(await results, [7, 7])
    t.equal(codes[0], '40001')
    t.strictSame(await readNotes(pool), ['note'])
  })
})
