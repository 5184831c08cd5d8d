// The rules that the pages state for the production app, each with the program that needs it.
import type { Test } from 'tap'
import { createProcedure, typed } from '../../src/index.ts'
import { startServer } from '../helpers/server.ts'
import { startDatabaseLink } from './database-link.ts'
import { startNode, type Project } from './project.ts'
import { eventually, openUser, RETRY } from './user.ts'

const FORBIDDEN = { code: 'FORBIDDEN' }
const WAITING_LOCKS = "SELECT FROM pg_locks WHERE locktype = 'transactionid' AND NOT granted"

export async function testRules (t: Test, project: Project): Promise<void> {
  const { postgres } = project
  const database = await startDatabaseLink(t, postgres)
  const { port } = await startNode(t, project, { DATABASE_URL: database.url })

  /** Returns a list with one item, its owner, who is watching it, and another member. */
  async function openList (t: Test) {
    const ann = await openUser(t, project, 'ann', port)
    const bob = await openUser(t, project, 'bob', port)
    const listId = await ann.api.lists.create({ name: 'Groceries' })
    const itemId = await ann.api.items.add({ listId, text: 'Tea' })
    await ann.api.members.add({ listId, user: 'bob' })
    ann.watch(listId)
    await eventually(() => ann.view.status === 'live')
    return { ann, bob, listId, itemId }
  }

  await t.test('closes with 4401 for a token with another secret', async (t) => {
    const { api, client } = await openUser(t, { ...project, secret: 'another' }, 'ann', port)
    await t.rejects(api.lists.mine(), { code: 'closed' })
    t.has(client.getSnapshot(), { code: 4401 })
  })

  await t.test('closes with 4401 for a token that never expires', async (t) => {
    const { api, client } = await openUser(t, project, 'ann', port, { first: null, later: null })
    await t.rejects(api.lists.mine(), { code: 'closed' })
    t.has(client.getSnapshot(), { code: 4401 })
  })

  await t.test('rejects each call of a user who is not a member', async (t) => {
    const { listId, itemId } = await openList(t)
    const { api, view, watch } = await openUser(t, project, 'eve', port)
    await t.rejects(api.items.add({ listId, text: 'Cake' }), FORBIDDEN)
    await t.rejects(api.items.edit({ listId, itemId, text: 'Cake' }), FORBIDDEN)
    await t.rejects(api.items.remove({ listId, itemId }), FORBIDDEN)
    await t.rejects(api.members.add({ listId, user: 'eve' }), FORBIDDEN)
    await t.rejects(api.members.remove({ listId, user: 'bob' }), FORBIDDEN)
    t.strictSame(await api.lists.mine(), [])
    watch(listId)
    await eventually(() => view.status !== 'loading')
    t.strictSame(view, { items: [], status: 'ended: You are not a member of this list' })
  })

  await t.test('lets only the owner change the members', async (t) => {
    const { bob: { api }, listId } = await openList(t)
    await t.rejects(api.members.add({ listId, user: 'eve' }), FORBIDDEN)
    await t.rejects(api.members.remove({ listId, user: 'ann' }), FORBIDDEN)
  })

  await t.test('keeps an owner whose id is a number', async (t) => {
    const { api } = await openUser(t, project, 42, port)
    const listId = await api.lists.create({ name: 'Groceries' })
    await t.rejects(api.members.remove({ listId, user: '42' }), { code: 'OWNER_MUST_STAY' })
    t.strictSame(await api.lists.mine(), [{ id: listId, name: 'Groceries' }])
  })

  await t.test('does not find an item through another list', async (t) => {
    const { bob: { api }, itemId } = await openList(t)
    const listId = await api.lists.create({ name: 'Other' })
    await t.rejects(api.items.edit({ listId, itemId, text: 'Cake' }), { code: 'NO_SUCH_ITEM' })
    await t.rejects(api.items.remove({ listId, itemId }), { code: 'NO_SUCH_ITEM' })
  })

  await t.test('rejects an unknown field and a NUL', async (t) => {
    const { ann: { api }, listId } = await openList(t)
    const unknownField = /Unrecognized key|must NOT have additional properties/
    await t.rejects(api.items.add({ listId, text: 'Tea', note: 'Green' }), unknownField)
    await t.rejects(api.items.add({ listId, text: 'T\0' }), /text/)
  })

  await t.test('rejects an id that its column cannot hold', async (t) => {
    const { api } = await openUser(t, project, 'ann', port)
    const error = await t.rejects(api.items.add({ listId: 2 ** 31, text: 'Tea' }))
    t.has(error, { statusCode: 400 })
  })

  await t.test('gives the last place in a list to one of two users', async (t) => {
    const { ann, bob, listId } = await openList(t)
    await postgres.query(
      "INSERT INTO items (list_id, text) SELECT $1, 'Tea' FROM generate_series(1, 998)", listId
    )
    const held = database.holdReply('SELECT count')
    const first = ann.api.items.add({ listId, text: 'Milk' })
    const release = await held
    const second = t.rejects(bob.api.items.add({ listId, text: 'Cake' }), { code: 'LIST_IS_FULL' })
    await eventually(async () => (await postgres.query(WAITING_LOCKS)).length > 0)
    release()
    await t.resolves(first)
    await second
  })

  await t.test('shows a change that commits while the snapshot is on its way', async (t) => {
    const { ann, bob, listId } = await openList(t)
    const held = database.holdReply('SELECT id, text FROM items')
    bob.watch(listId)
    const release = await held
    await ann.api.items.add({ listId, text: 'Milk' })
    await eventually(() => ann.view.items.length === 2)
    release()
    await eventually(() => bob.view.status === 'live')
    await ann.api.items.add({ listId, text: 'Cake' })
    await eventually(() => bob.view.items.at(-1)?.text === 'Cake')
    t.strictSame(bob.view.items.map(({ text }) => text), ['Tea', 'Milk', 'Cake'])
  })

  await t.test('rejects a join whose user is removed during its check', async (t) => {
    const { ann, bob, listId } = await openList(t)
    const held = database.holdReply('SELECT is_owner')
    bob.watch(listId)
    const release = await held
    await ann.api.members.remove({ listId, user: 'bob' })
    release()
    await eventually(() => !['loading', 'stale'].includes(bob.view.status))
    t.match(bob.view.status, /^ended/)
  })

  await t.test('keeps a user who was invited back before a removal is retried', async (t) => {
    const { ann, bob, listId } = await openList(t)
    const removeBob = () => ann.api.members.remove({ listId, user: 'bob' }, { ref: 'removal' })
    await removeBob()
    await ann.api.members.add({ listId, user: 'bob' })
    bob.watch(listId)
    await eventually(() => bob.view.status === 'live')
    await removeBob()
    await ann.api.items.add({ listId, text: 'Milk' })
    await eventually(() => bob.view.items.length !== 1)
    t.equal(bob.view.status, 'live')
  })

  await t.test('asks for a reload if a newer server sends an unknown change', async (t) => {
    const watch = createProcedure().join({
      input: typed(),
      message: typed<{ event: string }>(),
      handler (_input, call) {
        call.send({ event: 'cleared' })
        return []
      }
    })
    const newer = await startServer(t, (app) => app.get('/ws', {
      websocketHandler: {
        async init (_args, ws) {
          await ws.authenticate(() => ({ sub: 'ann', exp: Date.now() / 1000 + 3600 }))
        },
        procedures: { items: { watch } }
      }
    }))
    const ann = await openUser(t, project, 'ann', newer.port)
    ann.watch(1)
    await eventually(() => !['loading', 'live'].includes(ann.view.status))
    t.equal(ann.view.status, 'outdated: reload the page')
  })

  await t.test('never calls a saved write rejected or not saved', async (t) => {
    const { ann, bob, listId } = await openList(t)
    await bob.api.lists.mine()
    bob.link.isMute = true
    const once = bob.api.items.add({ listId, text: 'Milk' }).catch(bob.describeFailure)
    const retried = bob.api.items.add({ listId, text: 'Cake' }, RETRY).catch(bob.describeFailure)
    await eventually(() => ann.view.items.length === 3)
    await ann.api.members.remove({ listId, user: 'bob' })
    bob.link.isMute = false
    bob.link.cut()
    t.equal(await once, 'May not be saved')
    t.equal(await retried, 'May not be saved: You are not a member of this list')

    const add = (text: string) =>
      bob.api.items.add({ listId, text }, RETRY).catch(bob.describeFailure)
    t.equal(await add('Jam'), 'Rejected: You are not a member of this list')
    // The link drops the bytes that it is delaying when a socket closes, here the final receipt.
    bob.link.delayMs = 0
    t.equal(await add('x'.repeat(20_000)), 'Rejected: too large')

    bob.client.close()
    t.equal(await bob.api.items.add({ listId, text: 'x' }).catch(bob.describeFailure), 'Not saved')
  })
}
