// The path of each level of a message contains the keys of all levels above it.
import { Type } from '@fastify/type-provider-typebox'
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { retainedBy } from '../../helpers/memory.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { startUntyped } from '../../helpers/server.ts'

const KEY_LENGTH = 200_000
const DEPTH = 250
/**
 * Each of the 50 issues of a reply may copy the key once. A copy for each level would be `DEPTH`
 * times its length.
 */
const MAX_BYTES = 100 * KEY_LENGTH

const Texts = Type.Union([Type.String(), Type.Record(Type.String(), Type.Ref('Texts'))])
const Translations = Type.Object({ texts: Type.Cyclic({ Texts }, 'Texts') })

function invalidBelow (key: string): object {
  let texts: object = []
  for (let level = 0; level < DEPTH; level++) texts = { a: texts }
  return { texts: { [key]: texts } }
}

// The validator keeps its latest errors, and with them every copy of a path.
void t.test('rejecting a deep message below a long key takes little memory', async (t) => {
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: Translations } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => ws.push('accepted'),
      handleInvalid: ({ error }, _state, ws) => ws.push(error.message)
    }
  })
  const client = await connect(t, url('/'))
  const bytes = await retainedBy(async () => {
    t.match(await client.ask(invalidBelow('k'.repeat(KEY_LENGTH))), /message\/texts\/k+ must be/)
  })
  t.ok(bytes < MAX_BYTES, `${bytes} bytes`)
})

void t.test('so does rejecting such an input', async (t) => {
  const save = procedure.mutation({ input: Translations, handler: () => 'saved' })
  const { peer } = await start(t, { save })
  const bytes = await retainedBy(async () => {
    const { error } = await peer.ask('save', invalidBelow('k'.repeat(KEY_LENGTH)))
    t.equal(error.statusCode, 400)
    t.match(error.message, /^input\/texts\/k+ must be/)
  })
  t.ok(bytes < MAX_BYTES, `${bytes} bytes`)
})
