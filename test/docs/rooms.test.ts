import { transformSync } from 'esbuild'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { topic, typed, websock } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { buildApp } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'
import { readPage } from './pages.ts'

// Runs the code under "Revoking access" in the Rooms guide, on two nodes.

interface Boards {
  send: { event: 'open', id: string }
  receive: object
  joins: { open: null }
}

const [, section = ''] = readPage('docs/guides/rooms.md').split('## Revoking access')
const [, block = ''] = /```ts app\n([^]*?)```/.exec(section) ?? []
const { code } = transformSync(block, { loader: 'ts' })

/** `afterCheck` runs when a join has read the membership, and can delay it like a slow database. */
async function startNodes (t: Test, afterCheck = async (): Promise<void> => {}) {
  const network = new MemoryNetwork()
  const memberships = new Set(['red ann', 'blue ann'])
  const declared = {
    authenticate: () => 'ann',
    async assertMember (id: string, user: string) {
      if (!memberships.has(`${id} ${user}`)) {
        throw Object.assign(new Error('Not a member'), { statusCode: 403 })
      }
      await afterCheck()
    },
    deleteMembership: async (id: string, user: string) => memberships.delete(`${id} ${user}`)
  }

  async function startNode () {
    const { app } = buildApp(t)
    await app.register(websock, { engine: network.createEngine() })
    const scope = { app, topic, typed, Type, ...declared }
    // eslint-disable-next-line no-new-func -- the code is a block of the guide
    const run = new Function(...Object.keys(scope), `${code}; return removeMember`)
    const removeMember: (id: string, user: string) => Promise<void> = run(...Object.values(scope))
    await app.ready()
    await app.websock.engineReady()
    return { app, removeMember }
  }

  const first = await startNode()
  const second = await startNode()
  const client = await connect<Boards>(first.app, '/ws/boards')
  return { client, otherNode: second }
}

void t.test('removing a member on another node ends only that room', async (t) => {
  const { client, otherNode } = await startNodes(t)
  const red = await client.join({ event: 'open', id: 'red' })
  const blue = await client.join({ event: 'open', id: 'blue' })
  await otherNode.removeMember('red', 'ann')
  t.equal((await red.revoked()).statusCode, 403)
  await t.rejects(client.join({ event: 'open', id: 'red' }), { message: 'Not a member' })

  otherNode.app.websock.broadcast('board blue', { card: 1 })
  t.strictSame(await blue.next(), { card: 1 })
})

void t.test('a removal during the membership check still ends the join', async (t) => {
  const checked = gate()
  const removed = gate()
  const { client, otherNode } = await startNodes(t, async () => {
    checked.open()
    await removed.opened
  })
  const joining = client.join({ event: 'open', id: 'red' })
  await checked.opened
  await otherNode.removeMember('red', 'ann')
  removed.open()
  t.equal((await (await joining).revoked()).statusCode, 403)
})
