import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import type { FastifyPluginAsync } from 'fastify'
import t, { type Test } from 'tap'
import { loadBuilt } from '../../helpers/built.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { buildApp, listen, type App } from '../../helpers/server.ts'
import { startPublishedRoute } from '../published-route.ts'

const require = createRequire(import.meta.url)

type Open = (...protocols: string[]) => Promise<Client>

/** What a client does on the route under each heading. */
const USES: Readonly<Record<string, (t: Test, open: Open) => Promise<void>>> = {
  'Negotiating a subprotocol': async (t, open) => {
    t.equal(await (await open('ocpp1.6')).next(), 'you speak ocpp1.6')
    await t.rejects(open('mqtt'), /400/)
  },
  'Messages that are arrays': async (t, open) => {
    const client = await open()
    client.send([5, 'a'])
    t.strictSame(await client.askJson([2, 'b', {}]), [3, 'b', {}])
  },
  'Handshake and heartbeat deadlines': async (t, open) => {
    const [silent, polite] = [await open(), await open()]
    polite.send('hello')
    t.equal((await silent.closed).code, 4001)
    t.equal(polite.socket.readyState, polite.socket.OPEN)
  },
  'Requests from the server': async (t, open) => {
    const client = await open()
    client.send([2, 'a', 'Boot', {}])
    const [, ref, action] = await client.nextJson<unknown[]>()
    t.equal(action, 'Reset')
    t.strictSame(await client.askJson([3, ref, 'done']), [3, 'a', 'done'])
  },
  'Out-of-order responses': async (t, open) => {
    const client = await open()
    for (const word of ['slow', 'fast']) client.send(word)
    t.strictSame([await client.next(), await client.next()], ['fast', 'slow'])
  },
  'Adapting a stream-based library': async (t, open) => {
    const client = await open()
    for (const bytes of [Buffer.from('one'), Buffer.alloc(900_000)]) {
      client.send(bytes)
      let received = 0
      while (received < bytes.length) received += (await client.next()).length
      t.equal(received, bytes.length)
    }
  },
  'Adapting a callback-based library': async (t, open) => {
    const client = await open('graphql-transport-ws')
    t.strictSame(await client.askJson({ type: 'connection_init' }), { type: 'connection_ack' })
    client.send({ type: 'subscribe', id: '1', payload: { query: '{ hello }' } })
    t.match(await client.nextJson(), { type: 'next', payload: { data: { hello: 'world' } } })
  }
}

const [serverSide] = readPage('docs/guides/existing-protocols.md').split('## Correlating responses')
const page = serverSide + readPage('example/recipes/adapters.md')
const fragment = readFileSync(join(import.meta.dirname, '../fragments/route.txt'), 'utf8')
const sections = [...page.matchAll(/^## (.+)$[^]*?^```ts route\n([^]*?)^```$/gm)]

void t.test('each heading has a route', async (t) => {
  t.strictSame(sections.map(([, heading]) => heading), Object.keys(USES))
})

for (const [, heading = '', text = ''] of sections) {
  void t.test(heading, async (t) => {
    const source = fragment.replace('// FRAGMENT', () => text.replace('3_000', '100'))
    const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })
    const module = { exports: {} as { addRoute: (app: App) => void } }
    compileFunction(code, ['require', 'module'])(require, module)
    const { app, logs } = buildApp(t)
    await app.register(loadBuilt('fastify-websock') as FastifyPluginAsync)
    module.exports.addRoute(app)
    const server = await listen(app)
    await USES[heading]?.(t, (...protocols) => connect(t, server.url('/'), { protocols }))
    await app.close()
    t.strictSame(logs, [])
  })
}

void t.test('an out-of-order response queues behind a large one', async (t) => {
  const block = findCodeBlock('docs/guides/existing-protocols.md', 'answer(data)')
  const answer = async (length: string): Promise<string> => 'x'.repeat(Number(length))
  const client = await connect(t, (await startPublishedRoute(t, listen, block, { answer })).url)
  for (const length of [8_000_000, 5]) client.send(length)
  t.strictSame([(await client.next()).length, (await client.next()).length], [8_000_000, 5])
})
