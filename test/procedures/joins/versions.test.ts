// Concurrent writers, whose broadcasts can arrive in either order. The board uses versions and
// keeps deleted rows, as docs/guides/live-data.md advises.
import t from 'tap'
import { findWrongScreen, library, type SharedApp } from '../../helpers/example/two-writers.ts'
import { pick } from '../../helpers/random.ts'

interface Card { id: string, title: string, version: number, isDeleted: boolean }

const isNewer = (card: Card, known: Card): boolean => card.version > known.version
const withoutDeleted = (cards: Map<string, Card>): Card[] =>
  [...cards.values()].filter(({ isDeleted }) => !isDeleted)

void t.test('every screen of the board ends equal to the database', async (t) => {
  t.strictSame(await findWrongScreen(t, createBoard(isNewer)), undefined)
})

void t.test('a screen goes wrong if the client ignores the versions', async (t) => {
  t.ok(await findWrongScreen(t, createBoard(() => true)))
})

void t.test('a screen goes wrong if the snapshot omits the deleted cards', async (t) => {
  const board = createBoard(isNewer)
  board.store.listCards = board.load
  t.ok(await findWrongScreen(t, board))
})

/** `replaces` decides whether a client applies a change to a card that it has. */
function createBoard (replaces: typeof isNewer): SharedApp {
  const rows = new Map<string, Card>()
  for (let number = 0; number < 100; number++) {
    const id = `c${number}`
    rows.set(id, { id, title: 'new', version: 1, isDeleted: false })
  }
  const store = {
    listCards: async () => [...rows.values()],
    async updateCard (id: string, fields: Partial<Card>): Promise<Card> {
      const row = rows.get(id)!
      const updated = { ...row, ...fields, version: row.version + 1 }
      rows.set(id, updated)
      return updated
    }
  }

  const procedure = library.createProcedure()
  const watch = procedure.join({
    message: library.typed<Card>(),
    async handler (_input, call) {
      await call.subscribe('cards')
      return store.listCards()
    }
  })
  const update = procedure.mutation({
    input: library.typed<{ id: string, fields: Partial<Card> }>(),
    async handler ({ id, fields }, { server }) {
      server.websock.broadcast('cards', await store.updateCard(id, fields))
    }
  })

  return {
    store,
    writeMethods: ['updateCard'],
    procedures: { watch, update },
    write (api, random) {
      // Only two cards at a time, so that the writers collide.
      const { id } = pick(random, withoutDeleted(rows).slice(0, 2))
      const fields = random(3) === 0 ? { isDeleted: true } : { title: `title ${random(1000)}` }
      return api.update({ id, fields })
    },
    async show (api, joinRoom) {
      let cards = new Map<string, Card>()
      joinRoom(api.watch, undefined, {
        onJoin ({ result }: { result: Card[] }) {
          cards = new Map(result.map((card) => [card.id, card]))
        },
        onMessage (card: Card) {
          const known = cards.get(card.id)
          if (known === undefined || replaces(card, known)) cards.set(card.id, card)
        }
      })
      return () => withoutDeleted(cards)
    },
    load: async () => withoutDeleted(rows)
  }
}
