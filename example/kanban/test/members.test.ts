import t from 'tap'
import type { UserId } from '../shared/users.ts'
import { BOARD, CARD, FIELDS, setUp } from './setup.ts'

void t.test('each call needs its role', async (t) => {
  const { bob, cy, dee } = await setUp(t)
  await t.rejects(dee.comments.add({ ...CARD, text: 'Hello' }), { code: 'NO_ACCESS' })
  await t.rejects(cy.cards.move({ ...CARD, column: 'done' }), { code: 'ROLE_TOO_LOW' })
  await t.rejects(bob.members.remove({ ...BOARD, user: 'cy' }), { code: 'ROLE_TOO_LOW' })
})

void t.test('a role on one board does not reach the cards of another', async (t) => {
  const { dee } = await setUp(t)
  const card = { ...CARD, boardId: 'mobile' }
  const notFound = { code: 'CARD_NOT_FOUND' }
  await t.rejects(dee.cards.update({ ...card, version: 'any', fields: FIELDS }), notFound)
  await t.rejects(dee.cards.move({ ...card, column: 'done' }), notFound)
  await t.rejects(dee.cards.delete(card), notFound)
  await t.rejects(dee.comments.add({ ...card, text: 'Hello' }), notFound)
})

void t.test('an admin adds and removes a member', async (t) => {
  const { ann, dee } = await setUp(t)
  const listBoards = async () => (await dee.boards.list()).map(({ id }) => id)

  await ann.members.save({ ...BOARD, user: 'dee', role: 'viewer' })
  t.strictSame(await listBoards(), ['launch', 'mobile'])
  await ann.members.remove({ ...BOARD, user: 'dee' })
  t.strictSame(await listBoards(), ['mobile'])
})

void t.test('a board keeps at least one admin', async (t) => {
  const { ann } = await setUp(t)
  const self: { boardId: string, user: UserId } = { ...BOARD, user: 'ann' }
  await t.rejects(ann.members.remove(self), { code: 'LAST_ADMIN' })
  await t.rejects(ann.members.save({ ...self, role: 'editor' }), { code: 'LAST_ADMIN' })

  await ann.members.save({ ...BOARD, user: 'bob', role: 'admin' })
  await t.resolves(ann.members.remove(self))
})
