import { transformSync } from 'esbuild'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { createProcedure, topic, websock } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { buildApp } from '../../helpers/server.ts'

// Runs the code of the guides on presence and message history, on two nodes.

/** Runs the first block of a guide that contains `marker`, and returns the value of `names`. */
function runBlock (guide: string, marker: string, names: string, scope: object): any {
  const page = readPage(`docs/guides/${guide}.md`)
  const blocks = page.match(/(?<=^```ts procedures\n)[^]*?(?=^```)/gm)
  const block = blocks?.find((text) => text.includes(marker)) ?? ''
  const { code } = transformSync(block.replace(/^import .*/gm, ''), { loader: 'ts' })
  const values = { procedure: createProcedure(), topic, z, ...scope }
  // eslint-disable-next-line no-new-func -- the code is a block of the guide
  return new Function(...Object.keys(values), `${code}; return ${names}`)(...Object.values(values))
}

async function startNodes (t: Test) {
  const network = new MemoryNetwork({ log: true })

  async function startNode () {
    const { app } = buildApp(t)
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    await app.register(websock, { engine: network.createEngine() })
    const procedures = {
      online: runBlock('presence', 'call.track', 'online', {}),
      chat: runBlock('message-history', 'chatOf', '{ watch, say }', {})
    }
    const route: any = { websocketHandler: { procedures } }
    app.get('/', route)
    await app.ready()
    await app.websock.engineReady()
    const apiOf = async (user: string): Promise<any> =>
      (await drive(route, { app, state: { user }, timeoutMs: 20_000 })).api
    return { apiOf }
  }

  return [await startNode(), await startNode()] as const
}

void t.test('presence reports a user with two tabs once', async (t) => {
  const [first, second] = await startNodes(t)
  const enter = async (node: typeof first, user: string) =>
    await (await node.apiOf(user)).online({ room: 'lobby' })
  const ann = await enter(first, 'ann')
  t.strictSame(ann.result, ['ann'])

  const tabs = [await enter(second, 'bob'), await enter(second, 'bob')]
  for (const tab of tabs) await tab.leave()
  await ann.nextWhere(({ left }: any) => left.includes('bob'))
  t.strictSame(ann.received.flatMap(({ joined }: any) => joined), ['ann', 'bob'])
  t.strictSame(ann.received.flatMap(({ left }: any) => left), ['bob'])
})

void t.test('the chat replays a retried message once, on another node', async (t) => {
  const [first, second] = await startNodes(t)
  const { chat } = await first.apiOf('ann')
  const before = await chat.watch({ room: 'lobby' })
  await before.leave()
  for (const text of ['one', 'one', 'two']) await chat.say({ room: 'lobby', text }, { ref: text })

  const api = await second.apiOf('ann')
  const after = await api.chat.watch({ room: 'lobby' }, { since: before.position })
  t.equal(after.recovered, true)
  t.strictSame([(await after.next()).text, (await after.next()).text], ['one', 'two'])
})
