// Messages of 1 MB for valibot and ArkType, against a server with a small heap.
import { once } from 'node:events'
import { createRequire } from 'node:module'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { startServerProcess } from '../../helpers/server-process.ts'

const { casesOf } = createRequire(import.meta.url)('../../fixtures/library-cases.cjs') as {
  casesOf (library: string): Map<string, () => [schema: unknown, json: string]>
}

const VALID = 'saved'
const FIRST_ISSUES = '50 issues'
const TOO_COMPLEX = 'input needs too many attempts to match its schema'
const TOO_MANY_PENDING = 'input has too many values for an async schema'
const TOO_MANY_INTEGER_KEYS = 'input has too many objects with integer keys'

const common = (untagged: string): Record<string, string> => ({
  rows: VALID,
  thread: VALID,
  'discriminated rich text': VALID,
  'tagged rich text': VALID,
  JSON: VALID,
  'deep JSON': VALID,
  'deep rich text': VALID,
  'integer keys': VALID,
  'empty rows': FIRST_ISSUES,
  'failed checks': FIRST_ISSUES,
  'empty rows in a string': FIRST_ISSUES,
  'empty replies': FIRST_ISSUES,
  'untagged tree': untagged,
  'untagged tree with a long string': untagged,
  'untagged tree with many keys': untagged
})

const OUTCOMES = {
  valibot: {
    ...common(TOO_COMPLEX),
    'merged integer keys': TOO_MANY_INTEGER_KEYS,
    'repeated merges': TOO_COMPLEX,
    'dense JSON': VALID,
    'a custom message': FIRST_ISSUES,
    checkItems: FIRST_ISSUES,
    'a getter': FIRST_ISSUES,
    'async checks': TOO_MANY_PENDING,
    'async rows': TOO_MANY_PENDING,
    'wide async rows': TOO_MANY_PENDING,
    'async records': VALID
  },
  arktype: {
    ...common(VALID),
    'dense JSON': VALID,
    'failing morphs': FIRST_ISSUES,
    'returned errors': FIRST_ISSUES,
    'copied integer keys': TOO_MANY_INTEGER_KEYS
  }
}

for (const [library, outcomes] of Object.entries(OUTCOMES)) {
  void t.test(`no message exhausts the heap with ${library}`, async (t) => {
    const { port } = await startServerProcess(
      t, 'library-server.cjs', ['--max-old-space-size=256'], { LIBRARY: library }
    )
    const cases = casesOf(library)
    const jsonOf = (name: string): string => cases.get(name)?.()[1] ?? ''
    for (const [name, outcome] of Object.entries(outcomes)) {
      t.equal(outcomeOf(await call(t, port, name, 'save', jsonOf(name))), outcome, name)
    }
    const rows = jsonOf('integer keys')
    const { result } = await call(t, port, 'integer keys', 'echo', rows)
    t.ok(JSON.stringify(result) === rows, 'a handler can return objects with integer keys')
  })
}

interface Reply { result?: unknown, error?: { message: string, issues: unknown[] } }

async function call (
  t: Test, port: number, name: string, procedure: string, input: string
): Promise<Reply> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/${name.replaceAll(' ', '-')}`)
  t.teardown(() => socket.terminate())
  await once(socket, 'open')
  socket.send(`{"$call":"${procedure}","ref":1,"input":${input}}`)
  return await new Promise((resolve, reject) => {
    socket.once('message', (reply) => resolve(JSON.parse(String(reply))))
    socket.once('close', (code) => reject(new Error(`closed with ${code} at "${name}"`)))
  })
}

function outcomeOf ({ result, error }: Reply): unknown {
  if (error === undefined) return result
  return error.issues.length > 1 ? `${error.issues.length} issues` : error.message.split(':')[0]
}
