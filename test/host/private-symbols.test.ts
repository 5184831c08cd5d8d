// Needs its own process: it loads Fastify again, as a later version that has renamed a symbol.
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import type Fastify from 'fastify'
import t from 'tap'
import websock from '../../src/index.ts'
import { ask } from '../helpers/client.ts'
import {
  addUntyped, echo, listen, type App, type LogLine, type Teardown
} from '../helpers/server.ts'
import { OTHER, otherListener, upgradeStatus } from './other-listener.ts'

const require = createRequire(import.meta.url)

async function startWithRenamed (t: Teardown, ...keys: string[]) {
  const folder = dirname(require.resolve('fastify'))
  for (const file of Object.keys(require.cache)) {
    if (dirname(file) === folder || dirname(dirname(file)) === folder) delete require.cache[file]
  }
  const symbols = require('fastify/lib/symbols.js')
  for (const key of keys) symbols[key] = Symbol('renamed')

  const logs: LogLine[] = []
  const stream = { write: (line: string) => logs.push(JSON.parse(line)) }
  const app = (require('fastify') as typeof Fastify)({
    logger: { level: 'warn', stream },
    routerOptions: { ignoreTrailingSlash: true }
  }) as unknown as App
  t.teardown(() => app.close())
  await app.register(websock)
  const websocket = { receive: { type: 'number' }, send: { type: 'number' } }
  addUntyped(app, { '/ws': { schema: { websocket }, websocketHandler: { ...echo } } })
  app.server.on('upgrade', otherListener)
  return { logs, ...await listen(app) }
}

const EARLY_HOOK = 'can still get the 101'
const IGNORED_OPTIONS = '`rewriteUrl`'

for (const [keys, expected] of [
  [['kHooks'], ['`fastify.hooks`', EARLY_HOOK]],
  [['kOptions'], ['`fastify.options`', IGNORED_OPTIONS]],
  [['kHooks', 'kOptions'], ['`fastify.hooks`', EARLY_HOOK, '`fastify.options`', IGNORED_OPTIONS]]
] as const) {
  void t.test(`warns once, and serves, if Fastify renames ${keys.join(' and ')}`, async (t) => {
    const { app, logs, port, url } = await startWithRenamed(t, ...keys)
    t.equal(await ask(t, url('/ws/'), '1'), '1')
    t.equal(await upgradeStatus(t, port, '/other'), OTHER)
    t.strictSame(logs.map(({ level }) => level), [40])
    const message = logs[0]?.msg ?? ''
    t.ok(message.includes(`Fastify ${app.version}`))
    const parts = ['`fastify.hooks`', EARLY_HOOK, '`fastify.options`', IGNORED_OPTIONS]
    t.strictSame(parts.filter((part) => message.includes(part)), expected)
  })
}

void t.test('does not warn on this version of Fastify', async (t) => {
  t.strictSame((await startWithRenamed(t)).logs, [])
})
