// The close reasons that the manual lists are those that the client and the server set.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect, until } from '../../helpers/client/connect.ts'
import { simulate } from '../../helpers/client/simulation.ts'
import { readPage, ROOT, tableUnder } from '../../helpers/manual/pages.ts'

/** A property or variable `reason`, or the argument of a method that ends the connection. */
const CLIENT_REASON = /(?:\breason(?::| =) |#fail\(|#onDead\()['`]([a-z ]+)/g
/** A name of `closeCodes`, followed by a reason. */
const SERVER_REASON = /closeCodes\.(\w+), (?:reason: )?'([a-z ]+)'/g

function readSource (folder: string): string {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readPage(join(folder, name)))
    .join('\n')
}

void t.test('the client reference lists exactly the reasons that the client sets', async (t) => {
  const documented = tableUnder('Client', readPage('docs/reference/client-api.md'))
    .map(([reason = '']) => reason.replace(/[`…]/g, ''))
  const defined = [...readSource('src/client').matchAll(CLIENT_REASON)].map(([, reason]) => reason)
  t.strictSame(documented.sort(), [...new Set(defined)].sort())
})

void t.test('the error reference lists each reason of the server under its code', async (t) => {
  const causes = new Map(tableUnder('Close codes', readPage('docs/reference/errors.md'))
    .map(([name = '', , cause = '']) => [name.replaceAll('`', ''), cause]))
  // The frame parser's strings describe an error, and are not sent.
  const source = ['connection', 'plugin', 'procedures', 'pubsub']
    .map((folder) => readSource(`src/server/${folder}`))
    .join('\n')
  const defined = [...source.matchAll(SERVER_REASON)]
    .map(([, name = '', reason = '']) => ({ name, reason }))
  t.ok(defined.length >= 5)
  const missing = defined.filter(({ name, reason }) => !causes.get(name)?.includes(`\`${reason}\``))
  t.strictSame(missing, [])
})

void t.test('giving up replaces the reason of a close frame, and keeps its code', async (t) => {
  const sim = await simulate(t, { giveUp: { attempts: 1 } })
  sim.socket.drop(1013, 'broker away')
  t.strictSame(sim.client.getSnapshot(), {
    status: 'closed', code: 1013, reason: 'gave up after 1 attempts: broker away'
  })
})

void t.test('a shouldReconnect that throws closes the client', async (t) => {
  const error = new Error('a bug')
  const reported: unknown[] = []
  const sim = await simulate(t, {
    shouldReconnect: () => { throw error },
    onError: (thrown) => { reported.push(thrown) }
  })
  await sim.reconnect()
  t.strictSame(sim.client.getSnapshot(), { status: 'closed', code: 1006, reason: '' })
  t.strictSame(reported, [error])
})

void t.test('a fixed URL that the WebSocket rejects closes the client', async (t) => {
  const client = connect(t, 'ftp://127.0.0.1/', { giveUp: {} })
  t.hasStrict(await until(client, 'closed'), { code: 1006, reason: 'failed' })
})
