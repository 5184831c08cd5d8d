// stored/write-once-1/dump.sql and stored/4.0.0/write-once.sql have format 1 of `writeOnce`.
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { writeOnceSchema } from '../../src/engines/postgres-engine.ts'
import { typed } from '../../src/index.ts'
import { createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { driverOfPg, writeOnceOf } from '../helpers/brokers/write-once.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { apiOf, openClient } from '../helpers/client/open-client.ts'
import { procedure, serveProcedures } from '../helpers/manual/procedure-blocks.ts'
import * as storedBy400 from './stored/4.0.0/calls.ts'
import {
  CALLS, CALLS_OF_COPY, SECRET, SEQUENCE, TARGET, USER
} from './stored/write-once-1/calls.ts'

const skip = skipWithout('postgres')
const codec = { opcode: 'binary', encode: serialize, decode: deserialize } as const

void t.test('opens the tables of writeOnce', { skip }, async (t) => {
  const pool = await restore(t, 'write-once-1/dump.sql')
  const writeOnce = writeOnceOf(driverOfPg(pool), { secret: SECRET })
  const save = procedure.mutation({
    input: typed(),
    output: typed(),
    handler: (_input, call) => writeOnce(call, TARGET, async () => 'written again')
  })
  const server = await serveProcedures(t, { notes: { save } }, { codec })
  const client = await connect(t, server.url(`/?user=${encodeURIComponent(USER)}`))
  async function call (ref: string, input: unknown, number = 1): Promise<any> {
    const sequence = `${SEQUENCE.sender}:${number}`
    client.socket.send(serialize({ $call: 'notes.save', ref, sequence, input }))
    const { result, error } = deserialize(await client.next() as Buffer)
    return error?.code ?? result
  }

  for (const { ref, result } of CALLS_OF_COPY) t.strictSame(await call(ref, 'any'), result, ref)
  for (const { ref, input, result } of CALLS) {
    t.strictSame(await call(ref, input), result, ref)
    t.equal(await call(ref, 'another input'), 'FST_WEBSOCK_REF_REUSED', ref)
  }
  t.equal(await call('earlier', null, SEQUENCE.number - 1), 'FST_WEBSOCK_OVERTAKEN')
  t.equal(await call('later', null, SEQUENCE.number + 1), 'written again')
  t.strictSame(server.logs, [])
})

void t.test("answers the retries of the calls of 4.0.0's client", { skip }, async (t) => {
  const { SECRET: secret, USER, RESULTS, SENDER, inputOf } = storedBy400
  const pool = await restore(t, '4.0.0/write-once.sql')
  const writeOnce = writeOnceOf(driverOfPg(pool), { secret })
  const save = procedure.mutation({
    input: typed<{ kind: string }>(),
    output: typed(),
    handler: ({ kind }, call) => writeOnce(call, `value ${kind}`, async () => 'written again')
  })
  const server = await serveProcedures(t, { things: { save } })
  const url = server.url(`/?user=${encodeURIComponent(USER)}`)
  const api = apiOf(openClient(t, url))

  for (const [kind, result] of Object.entries(RESULTS)) {
    const options = { ref: `ref of ${kind}` }
    t.strictSame(await api.things.save(inputOf(kind), options), result, kind)
    const reusing = api.things.save({ ...inputOf(kind), note: 'second' }, options)
    await t.rejects(reusing, { code: 'FST_WEBSOCK_REF_REUSED' }, kind)
  }
  const sender = await connect(t, url)
  const saveRow = (number: number) => sender.askJson<any>({
    $call: 'things.save', ref: `${number}`, sequence: `${SENDER}:${number}`, input: { kind: 'row' }
  })
  t.equal((await saveRow(4)).error.code, 'FST_WEBSOCK_OVERTAKEN')
  t.equal((await saveRow(6)).result, 'written again')
  t.strictSame(server.logs, [])
})

/** Loads a file of stored/ into a new database, and migrates it. */
async function restore (t: Test, dump: string): Promise<Pool> {
  const postgres = await startPostgres(t)
  const path = join(import.meta.dirname, 'stored', dump)
  await postgres.run('psql', '--set=ON_ERROR_STOP=1', `--file=${path}`)
  const pool = createPool(t, postgres.port)
  await pool.query(writeOnceSchema())
  // Otherwise the rows would be pruned when the fixture is 30 days old.
  await pool.query('UPDATE handled_calls SET written_at = now()')
  await pool.query('UPDATE latest_writes SET written_at = now()')
  return pool
}
