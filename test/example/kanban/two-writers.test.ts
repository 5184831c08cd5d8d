// Runs the kanban's procedures and its page's reducers with a store that answers like a database.
import t from 'tap'
import { loadExample } from '../../helpers/built.ts'
import { findWrongScreen, type SharedApp } from '../../helpers/example/two-writers.ts'
import { pick, type Random } from '../../helpers/random.ts'

// Not with `import`: they use the built package, whose types would be merged with those of src/.
const { procedures } = loadExample('kanban/server/route')
const { Store } = loadExample('kanban/server/store/store')
const { applyChange, upsertInOrder } = loadExample('kanban/web/features/board-changes')

type Reducer = (board: any, change: any) => unknown

const BOARD = { boardId: 'launch' }
/** The card whose comments every page shows. It is never deleted. */
const DISCUSSED = { ...BOARD, cardId: 'launch-1' }
const FIELDS = { title: 'New', description: '', label: 'chore', assignee: null, dueAt: null }

void t.test('every screen of the kanban ends equal to the store', async (t) => {
  t.strictSame(await findWrongScreen(t, createKanban(applyChange)), undefined)
})

for (const subject of ['card', 'member']) {
  void t.test(`a screen goes wrong if it ignores the revisions of a ${subject}`, async (t) => {
    const kanban = createKanban((board, change) => {
      const ordered = applyChange(board, change)
      const { cards, members } = applyChange({ ...board, revision: 0, earlyChanges: [] }, change)
      return subject === 'card' ? { ...ordered, cards } : { ...ordered, members }
    })
    t.ok(await findWrongScreen(t, kanban))
  })
}

void t.test('a lock that arrives after its release does not lock the card again', async (t) => {
  const store = new Store()
  const snapshot = await store.loadBoard(BOARD.boardId)
  const lease = { user: 'bob', tab: 'first' }
  const locked = await store.lockCard(DISCUSSED, lease)
  const unlocked = await store.unlockCard(DISCUSSED, lease)

  const { cards } = [unlocked, locked, locked]
    .reduce((board, card) => applyChange(board, { type: 'cardSaved', card }), snapshot)
  t.strictSame(cards[0], unlocked)
})

void t.test('a change that never arrives does not block later ones', async (t) => {
  const store = new Store()
  const snapshot = await store.loadBoard(BOARD.boardId)
  await store.removeMember(BOARD.boardId, 'cy')
  const { card } = await store.moveCard(DISCUSSED, 'done')

  t.strictSame(applyChange(snapshot, { type: 'cardSaved', card }).cards[0], card)
})

function createKanban (reduce: Reducer): SharedApp {
  const store = new Store()
  return {
    store,
    writeMethods: [
      'createCard', 'updateCard', 'moveCard', 'deleteCard', 'addComment',
      'saveMember', 'removeMember'
    ],
    procedures,
    write: async (api, random) => writeAtRandom(api, random, await store.loadBoard(BOARD.boardId)),
    async show (api, joinRoom) {
      let board: unknown
      let comments: unknown
      joinRoom(api.boards.watch, BOARD, {
        onJoin ({ result }: any) { board = result },
        onMessage (change: unknown) { board = reduce(board, change) }
      })
      joinRoom(api.comments.watch, DISCUSSED, {
        onJoin ({ result }: any) { comments = result },
        onMessage (comment: unknown) { comments = upsertInOrder(comments, comment) }
      })
      return () => screenOf(board, comments)
    },
    async load () {
      return screenOf(await store.loadBoard(BOARD.boardId), await store.listComments(DISCUSSED))
    }
  }
}

/** Changes only the newest card, one thread and one member, so that the writers collide. */
function writeAtRandom (api: any, random: Random, { cards }: any): Promise<unknown> {
  const { id: cardId, version } = cards.at(-1)
  const card = { ...BOARD, cardId }
  const member = { ...BOARD, user: 'dee' }
  const writes = [
    () => api.cards.create({ ...BOARD, fields: FIELDS }),
    () => api.cards.update({ ...card, version, fields: { ...FIELDS, title: `Edit ${version}` } }),
    () => api.cards.move({ ...card, column: pick(random, ['todo', 'done']) }),
    () => api.comments.add({ ...DISCUSSED, text: 'Why?' }),
    () => api.members.save({ ...member, role: pick(random, ['viewer', 'editor']) }),
    () => api.members.remove(member)
  ]
  if (cardId !== DISCUSSED.cardId) writes.push(() => api.cards.delete(card))
  return pick(random, writes)()
}

/** Includes `earlyChanges`, because a page that has received every change must remember none. */
function screenOf ({ cards, members, earlyChanges = [] }: any, comments: unknown): object {
  return { cards, members, earlyChanges, comments }
}
