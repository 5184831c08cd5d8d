import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSigner } from 'fast-jwt'
import Fastify from 'fastify'
import { connect } from 'fastify-websock/testing'
import { setUp } from './app.ts'
import type { route } from './route.ts'

void test('a member sees the changes of a list until they are removed', async (t) => {
  const app = Fastify()
  t.after(() => app.close())
  await setUp(app)
  const sign = createSigner({ key: process.env['JWT_SECRET'] ?? '', expiresIn: '1m' })
  async function logIn (user: string) {
    const token = sign({ sub: user })
    const { api } = await connect<typeof route>(app, '/ws', { auth: { user, token } })
    return api
  }
  const ann = await logIn('ann')
  const bob = await logIn('bob')
  const listId = await ann.lists.create({ name: 'Groceries' })
  await ann.members.add({ listId, user: 'bob' })
  const changes = await bob.items.watch({ listId })

  const id = await ann.items.add({ listId, text: 'Tea' })
  assert.deepEqual(await changes.next(), { event: 'saved', item: { id, text: 'Tea' } })

  await ann.members.remove({ listId, user: 'bob' })
  await changes.revoked()
  await assert.rejects(bob.items.watch({ listId }), { statusCode: 403 })
  await assert.rejects(bob.items.add({ listId, text: 'Cake' }), { statusCode: 403 })
})
