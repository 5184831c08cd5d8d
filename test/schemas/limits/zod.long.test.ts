import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startServerProcess } from '../../helpers/server-process.ts'

const SIZE = 1_000_000
const VALID = /^valid$/
const TOO_COMPLEX = /needs too many attempts to match its schema: send less nesting/
const TOO_MANY_PENDING = /too many values for an async schema/

function fill (item: unknown): unknown[] {
  return Array(Math.floor(SIZE / (JSON.stringify(item).length + 1))).fill(item)
}

function nest (levels: number, wrap: (child: unknown) => object, leaf: unknown): object {
  return wrap(levels === 1 ? leaf : nest(levels - 1, wrap, leaf))
}

const parentWith = (fields: object) => (child: unknown) => ({ ...fields, children: [child] })
const row = Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`name${index}`, 'text']))
const paragraph = nest(5, parentWith({ type: 'name19' }), { type: 'text', text: 'Some words' })
const reply = nest(30, parentWith({ text: 'Yes' }), { text: 'No', children: [] })
const emptyRowsById = Object.fromEntries(Array.from({ length: 80_000 }, (_, id) => [`r${id}`, {}]))
const emptyReplies = nest(100, parentWith({ text: '' }), { text: '', children: fill({}) })
const fullTree = nest(15, (child) => ({ left: child, right: child }), {})
const cellChain = nest(20, (next) => ({ next }), { rows: Array(5000).fill({ 1000: 0 }) })
const team = { name: 'A name as long as the other fields of a real row', rows: [{}, {}, {}] }

type Case = [title: string, schema: string, value: unknown, expected: RegExp]

const CASES: Case[] = [
  ['rows', 'rows', fill(row), VALID],
  ['a thread', 'thread', { text: '', children: fill(reply) }, VALID],
  ['rich text', 'richText', { type: 'name0', children: fill(paragraph) }, VALID],
  ['a JSON value', 'json', fill({ id: 1, tags: ['a', null], at: { x: 1 } }), VALID],
  ['cells with integer keys', 'cells', fill({ 1000: 0 }), VALID],
  ['cells in an intersection', 'mergedCells', { rows: fill({ 1000: 0 }) }, /integer keys: use/],
  ['cells that each level merges', 'mergedChain', cellChain, TOO_COMPLEX],
  ['empty rows', 'rows', fill({}), /0\/name0 Invalid input/],
  ['empty rows in a union of one', 'onlyRows', fill({}), /0\/name0 Invalid input/],
  ['empty rows by id', 'rowsById', emptyRowsById, /r0\/name0 Invalid input/],
  ['failed checks', 'words', fill(''), /0 Too small/],
  ['a text that is split', 'addresses', ','.repeat(SIZE), /0 Invalid email/],
  ['empty replies, deep down', 'thread', emptyReplies, /children\/0\/children/],
  ['a tree without arrays', 'tree', nest(200, (left) => ({ left }), fullTree), /name0 Invalid/],
  ['an untagged union', 'folders', nest(40, (child) => ({ child }), {}), TOO_COMPLEX]
]

const ASYNC_CASES: Case[] = [
  ['users', 'users', fill({ name: 'A name as long as the other fields of a real row' }), VALID],
  ['too many users', 'users', fill({ name: '' }), TOO_MANY_PENDING],
  ['issues in pending rows', 'teams', fill(team), TOO_MANY_PENDING],
  ['issues after an await', 'lateTeams', Array(19_000).fill(team.rows), TOO_MANY_PENDING],
  ['issues in pending unions', 'usersOrTeams', fill(team), TOO_MANY_PENDING],
  ['empty rows after a pending one', 'usersById', { first: 'a', ...emptyRowsById }, /r0 Invalid/]
]

for (const COMPILE of ['false', 'true']) {
  const title = `a small heap suffices for 1 MB${COMPILE === 'true' ? ', with zod/compile' : ''}`
  void t.test(title, async (t) => {
    const { port } =
      await startServerProcess(t, 'zod-limits.js', ['--max-old-space-size=256'], { COMPILE })
    const ask = async (path: string, message: unknown): Promise<any> => {
      const client = await connect(t, `ws://127.0.0.1:${port}/${path}`)
      client.send(JSON.stringify(message))
      const { result, error } = await client.nextJson() as any
      return result ?? error.message
    }
    const call = (name: string, input: unknown): object => ({ $call: name, ref: 1, input })

    for (const [title, schema, value, expected] of [...CASES, ...ASYNC_CASES]) {
      t.match(await ask(`${schema}/input`, call('check', value)), expected, `${title}, as input`)
    }
    for (const [title, schema, value, expected] of CASES) {
      t.match(await ask(`${schema}/receive`, value), expected, `${title}, as receive`)
    }
    const cells = fill({ 1000: 0 })
    const echoed = await ask('cells/input', call('echo', cells))
    t.equal(JSON.stringify(echoed), JSON.stringify(cells), 'cells with integer keys, as output')
  })
}
