import { MemoryNetwork } from 'fastify-websock/testing/engines'
import t from 'tap'
import type { Lease } from '../server/store/records.ts'
import { DEMO_VERSION } from '../server/store/seed.ts'
import { MAX_CARDS_PER_BOARD } from '../shared/limits.ts'
import { BOARD, CARD, FIELDS, setUp } from './setup.ts'

void t.test('creates one card for a call and its retry, per user', async (t) => {
  const { ann, bob } = await setUp(t)
  const input = { ...BOARD, fields: FIELDS }
  const card = await bob.cards.create(input, { ref: 'form' })

  t.hasStrict(card, { ...FIELDS, number: 9, column: 'todo' })
  t.strictSame(await bob.cards.create(input, { ref: 'form' }), card)
  t.equal((await ann.cards.create(input, { ref: 'form' })).number, 10)
})

void t.test('does not take a reused ref with other fields for a retry', async (t) => {
  const { bob } = await setUp(t)
  const other = { ...FIELDS, title: 'Another title' }
  await bob.cards.create({ ...BOARD, fields: FIELDS }, { ref: 'new' })
  t.hasStrict(await bob.cards.create({ ...BOARD, fields: other }, { ref: 'new' }), other)

  const edit = { ...CARD, version: DEMO_VERSION, fields: FIELDS }
  const { version } = await bob.cards.update(edit, { ref: 'edit' })
  const edited = await bob.cards.update({ ...CARD, version, fields: other }, { ref: 'edit' })
  t.hasStrict(edited, other)
})

void t.test('reports each invalid field', async (t) => {
  const { bob } = await setUp(t)
  const fields = { ...FIELDS, title: ' ', dueAt: new Date('1999-01-01') }
  await t.rejects(bob.cards.create({ ...BOARD, fields }), {
    name: 'ReplyError',
    statusCode: 400,
    issues: [
      { path: ['fields', 'title'], message: 'Enter a title' },
      { path: ['fields', 'dueAt'], message: 'Choose a date from 2000 on' }
    ]
  })
})

void t.test('rejects a stale edit, and sends the current card', async (t) => {
  const { ann, bob } = await setUp(t)
  const edit = { ...CARD, version: DEMO_VERSION, fields: FIELDS }
  const current = await ann.cards.update(edit)

  await t.rejects(bob.cards.update(edit), { code: 'CONFLICT', data: { current } })
  const replaced = await bob.cards.update({ ...edit, version: current.version })
  t.equal(replaced.editedBy, 'bob')
  t.not(replaced.version, current.version)
})

void t.test('rejects an edit of a version that a restart has lost', async (t) => {
  const before = await setUp(t)
  const after = await setUp(t)
  const edit = { ...CARD, version: DEMO_VERSION, fields: FIELDS }
  const { version } = await before.bob.cards.update(edit)
  const current = await after.ann.cards.update(edit)

  await t.rejects(after.bob.cards.update({ ...edit, version }), {
    code: 'CONFLICT',
    data: { current }
  })
})

void t.test('a repeated edit succeeds, unless somebody has edited the card since', async (t) => {
  const { ann, bob } = await setUp(t)
  const edit = { ...CARD, version: DEMO_VERSION, fields: FIELDS }
  const saved = await bob.cards.update(edit, { ref: 'form' })
  t.strictSame(await bob.cards.update(edit, { ref: 'form' }), saved)
  await t.rejects(ann.cards.update(edit, { ref: 'form' }), { code: 'CONFLICT' })

  await ann.cards.update({ ...edit, version: saved.version })
  await t.rejects(bob.cards.update(edit, { ref: 'form' }), { code: 'CONFLICT' })
})

void t.test('only the holder of its lock can edit or delete a card', async (t) => {
  const { store, ann, bob } = await setUp(t)
  await store.lockCard(CARD, { user: 'bob', tab: 'first' })
  const edit = { ...CARD, version: DEMO_VERSION, fields: FIELDS }

  await t.rejects(ann.cards.update(edit), { code: 'CARD_LOCKED' })
  await t.rejects(ann.cards.delete(CARD), { code: 'CARD_LOCKED' })
  t.equal((await bob.cards.update(edit)).title, FIELDS.title)
})

void t.test('a tab takes over its own lock, which its earlier lease cannot release', async (t) => {
  const { store } = await setUp(t)
  const earlier: Lease = { user: 'bob', tab: 'first' }
  await store.lockCard(CARD, earlier)
  await t.rejects(store.lockCard(CARD, { ...earlier, tab: 'second' }), { code: 'CARD_LOCKED' })

  await store.lockCard(CARD, { ...earlier })
  await store.unlockCard(CARD, earlier)
  t.equal((await store.loadCard(CARD)).lockedBy, 'bob')
})

void t.test('rejects a move into a full column, with its limit', async (t) => {
  const { bob } = await setUp(t)
  await bob.cards.move({ ...CARD, column: 'doing' })
  await t.rejects(bob.cards.move({ ...BOARD, cardId: 'launch-2', column: 'doing' }), {
    code: 'COLUMN_FULL',
    data: { column: 'doing', limit: 3 }
  })
})

void t.test('a deletion succeeds while the broker is unavailable', async (t) => {
  const network = new MemoryNetwork()
  const { server, store, bob } = await setUp(t, { engine: network.createEngine() })
  await server.ready()
  await server.websock.engineReady()
  network.goDown()

  await t.resolves(bob.cards.delete(CARD))
  await t.rejects(store.loadCard(CARD), { code: 'CARD_NOT_FOUND' })
})

void t.test('a full board accepts a card again when one is deleted', async (t) => {
  const { store, bob } = await setUp(t)
  const create = () => bob.cards.create({ ...BOARD, fields: FIELDS })
  const { cards } = await store.loadBoard(BOARD.boardId)
  await Promise.all(Array.from({ length: MAX_CARDS_PER_BOARD - cards.length }, create))

  await t.rejects(create(), { code: 'BOARD_FULL' })
  await bob.cards.delete(CARD)
  await t.resolves(create())
})
