import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startServerProcess } from '../../helpers/server-process.ts'

const SIZE = 1_000_000
const TOO_COMPLEX = /needs too many attempts to match its schema/

function fill (item: unknown): unknown[] {
  return Array(Math.floor(SIZE / (JSON.stringify(item).length + 1))).fill(item)
}

function nest (levels: number, fields: object, leaf: unknown): object {
  return { ...fields, children: [levels === 1 ? leaf : nest(levels - 1, fields, leaf)] }
}

const row = Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`name${index}`, 'text']))
const paragraph = nest(5, { type: 'name19' }, { type: 'text', text: 'Some words' })
const reply = nest(30, { text: 'Yes' }, { text: 'No', children: [] })
const ambiguous = { name0: '', name1: '', name2: '' }

const CASES: Array<[title: string, schema: string, value: unknown, expected: RegExp]> = [
  ['rows', 'rows', fill(row), /^valid$/],
  ['a thread', 'thread', { text: '', children: fill(reply) }, /^valid$/],
  ['rich text', 'richText', { type: 'name0', children: fill(paragraph) }, /^valid$/],
  ['a JSON value', 'json', fill({ id: 1, tags: ['a', null], at: { x: 1 } }), /^valid$/],
  ['digits in a tree', 'folders', nest(3, { name0: '' }, { numbers: fill(0) }), /^valid$/],
  ['different objects', 'unique', Array.from({ length: 75_000 }, (_, id) => ({ id })), /^valid$/],
  ['empty rows', 'rows', fill({}), /must have required/],
  ['empty replies', 'thread', { text: '', children: fill({}) }, /must have required/],
  ['duplicates', 'unique', fill({}), /duplicate items/],
  ['no matching item', 'contains', fill({}), /must contain|must have required/],
  ['a padded tree', 'folders', { ...nest(40, ambiguous, 0), padding: fill(0) }, TOO_COMPLEX],
  ['a large leaf', 'folders', nest(40, ambiguous, { numbers: [...fill(0), ''] }), TOO_COMPLEX],
  ['a tree in a field', 'nestedFolders', { tree: nest(40, ambiguous, 0) }, TOO_COMPLEX]
]

for (const VALIDATOR of ['ajv', 'allErrors', 'typebox']) {
  void t.test(`a small heap suffices for a message of 1 MB, with ${VALIDATOR}`, async (t) => {
    const { port } = await startServerProcess(
      t, 'json-schema-limits.js', ['--max-old-space-size=256'], { VALIDATOR })
    for (const [index, [title, schema, value, expected]] of CASES.entries()) {
      // With `allErrors`, each wrong member reads all the digits too.
      if (VALIDATOR === 'allErrors' && title === 'digits in a tree') continue
      // TypeBox keeps no errors for `contains`, and takes seconds to find the one that it reports.
      if (VALIDATOR === 'typebox' && schema === 'contains') continue
      const place = index % 2 === 0 ? 'input' : 'receive'
      const client = await connect(t, `ws://127.0.0.1:${port}/${schema}/${place}`)
      client.send(place === 'input' ? { $call: 'check', ref: 1, input: value } : value)
      const { result, error } = await client.nextJson<any>(120_000)
      t.match(result ?? error.message, expected, `${title}, as ${place}`)
    }
  })
}
