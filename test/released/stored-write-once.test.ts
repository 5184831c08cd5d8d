// stored/write-once-1/dump.sql is a pg_dump of the tables of `writeOnce`, format 1.
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { writeOnceSchema } from '../../src/engines/postgres-engine.ts'
import { typed } from '../../src/index.ts'
import { createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { driverOfPg, writeOnceOf } from '../helpers/brokers/write-once.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { procedure, serveProcedures } from '../helpers/manual/procedure-blocks.ts'
import {
  CALLS, CALLS_OF_COPY, SECRET, SEQUENCE, TARGET, USER
} from './stored/write-once-1/calls.ts'

const codec = { opcode: 'binary', encode: serialize, decode: deserialize } as const

void t.test('opens the tables of writeOnce', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)
  const dump = join(import.meta.dirname, 'stored/write-once-1/dump.sql')
  await postgres.run('psql', '--set=ON_ERROR_STOP=1', `--file=${dump}`)
  const pool = createPool(t, postgres.port)
  await pool.query(writeOnceSchema())
  // Otherwise the rows would be pruned when the fixture is 30 days old.
  await pool.query('UPDATE handled_calls SET written_at = now()')
  await pool.query('UPDATE latest_writes SET written_at = now()')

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
