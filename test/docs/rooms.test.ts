import createError from '@fastify/error'
import { transformSync } from 'esbuild'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { createProcedure, topic, typed, websock } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { drive } from '../../src/testing/index.ts'
import { buildApp } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'
import { readPage } from './pages.ts'

// Runs the code of the guides on revoking access, presence and message history, on two nodes.

/** Runs the first block of a guide that contains `marker`, and returns the value of `names`. */
function runBlock (guide: string, marker: string, names: string, scope: object): any {
  const page = readPage(`docs/guides/${guide}.md`)
  const blocks = page.match(/(?<=^```ts procedures\n)[^]*?(?=^```)/gm)
  const block = blocks?.find((text) => text.includes(marker)) ?? ''
  const { code } = transformSync(block.replace(/^import .*/gm, ''), { loader: 'ts' })
  const values = { createError, procedure: createProcedure(), topic, z, ...scope }
  // eslint-disable-next-line no-new-func -- the code is a block of the guide
  return new Function(...Object.keys(values), `${code}; return ${names}`)(...Object.values(values))
}

/** `afterCheck` runs when a join has read the membership, and can delay it like a slow database. */
async function startNodes (t: Test, afterCheck = async (): Promise<void> => {}) {
  const network = new MemoryNetwork({ log: true })
  const roles = new Map([['red ann', 'editor'], ['blue ann', 'editor']])
  const db = {
    async roleOf (user: string, boardId: string) {
      const role = roles.get(`${boardId} ${user}`)
      await afterCheck()
      return role
    },
    removeMember: async (boardId: string, user: string) => roles.delete(`${boardId} ${user}`)
  }

  async function startNode () {
    const { app } = buildApp(t)
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    await app.register(websock, { engine: network.createEngine() })
    const { member, removeMember } =
      runBlock('authorization', 'revokeOn', '{ member, removeMember }', { app, db })
    const procedures = {
      board: member.join({
        input: typed(),
        message: typed(),
        handler: ({ boardId }: any, call: any) => call.subscribe(`board ${boardId}`)
      }),
      online: runBlock('presence', 'call.track', 'online', {}),
      chat: runBlock('message-history', 'chatOf', '{ watch, say }', {})
    }
    const route: any = { websocketHandler: { procedures } }
    app.get('/', route)
    await app.ready()
    await app.websock.engineReady()
    const apiOf = async (user: string): Promise<any> =>
      (await drive(route, { app, state: { user }, timeoutMs: 20_000 })).api
    return { app, apiOf, removeMember }
  }

  return [await startNode(), await startNode()] as const
}

void t.test('removing a member on another node ends only that room', async (t) => {
  const [first, second] = await startNodes(t)
  const api = await first.apiOf('ann')
  const red = await api.board({ boardId: 'red' })
  const blue = await api.board({ boardId: 'blue' })
  await second.removeMember('red', 'ann')
  t.has(await red.revoked(), { statusCode: 403, code: 'REMOVED' })
  await t.rejects(api.board({ boardId: 'red' }), { code: 'NOT_A_MEMBER' })

  second.app.websock.broadcast('board blue', { card: 1 })
  t.strictSame(await blue.next(), { card: 1 })
})

void t.test('a removal during the membership check still ends the join', async (t) => {
  const checked = gate()
  const removed = gate()
  const [first, second] = await startNodes(t, async () => {
    checked.open()
    await removed.opened
  })
  const api = await first.apiOf('ann')
  // The revocation arrives either before the join's result or after it.
  const ending = api.board({ boardId: 'red' })
    .then((room: any) => room.revoked(), (error: unknown) => error)
  await checked.opened
  await second.removeMember('red', 'ann')
  removed.open()
  t.has(await ending, { statusCode: 403, code: 'REMOVED' })
})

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
