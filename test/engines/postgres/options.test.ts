import { Client, Pool } from 'pg'
import t from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'

void t.test('rejects a schema name that is not a plain identifier', async (t) => {
  for (const schema of ['', 'Upper', 'a"b', 'a b', '1a', 'pg_x', 'a\n', 'x'.repeat(64)]) {
    const expected = { code: 'FST_WEBSOCK_INVALID_OPTION' }
    t.throws(() => postgresSchema({ schema }), expected)
    t.throws(() => postgresEngine(new Pool(), { schema }), expected)
  }
})

void t.test('rejects invalid and unknown options', async (t) => {
  t.throws(() => postgresEngine(new Pool(), { pollMs: 0 }), { code: 'FST_WEBSOCK_INVALID_OPTION' })
  t.throws(() => postgresEngine(new Pool(), { prefix: 'a' } as never), {
    code: 'FST_WEBSOCK_UNKNOWN_OPTION'
  })
})

void t.test('rejects anything but a pool, without showing its password', async (t) => {
  const url = 'postgres://test:secret@127.0.0.1/test'
  for (const notPool of [url, new Client(url), undefined]) {
    t.throws(() => postgresEngine(notPool as never), {
      code: 'FST_WEBSOCK_INVALID_CLIENT',
      message: /a `Pool` of `pg` 8, got (string|object|undefined)$/
    })
  }
})
