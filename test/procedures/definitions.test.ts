import t from 'tap'
import { createProcedure, typed } from '../../src/index.ts'

type Method = 'query' | 'mutation' | 'stream' | 'join' | 'use' | 'errors'

const procedure = createProcedure() as Record<Method, (argument: any) => unknown>
const handler = (): void => {}

const MISTAKES: ReadonlyArray<readonly [Method, argument: unknown, problem: string]> = [
  ['query', handler, 'the argument must be an object'],
  ['query', {}, '`handler` must be a function, got undefined'],
  ['query', { handler, ouput: typed() }, 'unknown option `ouput`. Known are: input,'],
  ['query', { handler, concurrent: false }, 'unknown option `concurrent`'],
  ['stream', { handler, output: typed() }, 'unknown option `output`'],
  ['mutation', { handler, input: null }, '`input` must be a schema, got null'],
  ['mutation', { handler, concurrent: 'yes' }, '`concurrent` must be'],
  ['join', { handler, errors: { FULL: undefined } }, '`errors` must be an object with a schema'],
  ['stream', { handler, stallTimeoutMs: 0 }, '`stallTimeoutMs` must be a number from 1'],
  ['stream', { handler, stallTimeoutMs: '5' }, '`stallTimeoutMs` must be a number from 1'],
  ['use', undefined, 'the middleware must be a function'],
  ['errors', ['FULL'], 'the argument must be an object with a schema']
]

void t.test('rejects an invalid definition, and says what is wrong', async (t) => {
  for (const [method, argument, problem] of MISTAKES) {
    t.throws(() => procedure[method](argument), {
      code: 'FST_WEBSOCK_INVALID_PROCEDURE',
      message: `procedure.${method}(): ${problem}`
    }, problem)
  }
})

void t.test('accepts undefined options, and a stream that never stalls', async (t) => {
  t.doesNotThrow(() => procedure.join({ handler, input: undefined, concurrent: undefined }))
  t.doesNotThrow(() => procedure.stream({ handler, stallTimeoutMs: Infinity }))
})
