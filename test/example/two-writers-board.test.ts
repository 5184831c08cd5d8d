// Runs the server and the client of the guide "Rooms and live data" with concurrent writers.
import t from 'tap'
import { z } from 'zod'
import { runCode } from '../docs/run-block.ts'
import { pick } from '../helpers/random.ts'
import { findCodeBlock } from './helpers.ts'
import { findWrongScreen, library, type SharedApp } from './two-writers.ts'

interface Card { id: string, title: string, version: number, isDeleted: boolean }

const PAGE = 'docs/guides/rooms.md'
const SERVER = findCodeBlock(PAGE, 'db.renameCard')
const CLIENT = findCodeBlock(PAGE, 'joinRoom(').replace('board.leave()', '')

void t.test('every screen of the board ends equal to the database', async (t) => {
  t.strictSame(await findWrongScreen(t, await createBoard(CLIENT)), undefined)
})

void t.test('a screen goes wrong if the client ignores the versions', async (t) => {
  const board = await createBoard(CLIENT.replace('card.version > known.version', 'true'))
  t.ok(await findWrongScreen(t, board))
})

void t.test('a screen goes wrong if the snapshot omits the deleted cards', async (t) => {
  const board = await createBoard(CLIENT)
  board.store.listCards = board.load
  t.ok(await findWrongScreen(t, board))
})

async function createBoard (clientCode: string): Promise<SharedApp> {
  const rows = new Map<string, Card>()
  for (let number = 0; number < 100; number++) {
    const id = `c${number}`
    rows.set(id, { id, title: 'new', version: 1, isDeleted: false })
  }
  const listVisible = (): Card[] => [...rows.values()].filter(({ isDeleted }) => !isDeleted)

  async function update (id: string, fields: Partial<Card>): Promise<Card> {
    const row = rows.get(id)!
    const updated = { ...row, ...fields, version: row.version + 1 }
    rows.set(id, updated)
    return updated
  }

  const db = {
    listCards: async () => [...rows.values()],
    renameCard: (_boardId: string, id: string, title: string) => update(id, { title }),
    deleteCard: (_boardId: string, id: string) => update(id, { isDeleted: true })
  }
  const scope = { db, z, topic: library.topic, procedure: library.createProcedure() }
  return {
    store: db,
    writeMethods: ['renameCard', 'deleteCard'],
    procedures: { cards: await evaluate(SERVER, '{ watch, rename, remove }', scope) },
    write (api, random) {
      // Only two cards at a time, so that the writers collide.
      const address = { boardId: 'b1', cardId: pick(random, listVisible().slice(0, 2)).id }
      return random(3) === 0
        ? api.cards.remove(address)
        : api.cards.rename({ ...address, title: `title ${random(1000)}` })
    },
    show (api, joinRoom) {
      return evaluate(clientCode, 'visibleCards', { api, joinRoom, console: { log () {} } })
    },
    load: async () => listVisible()
  }
}

/** Runs a block, and resolves with the value that `expression` has at its end. */
async function evaluate (block: string, expression: string, scope: object): Promise<any> {
  const output: { value?: unknown } = {}
  await runCode(`${block}\noutput.value = ${expression}`, { ...scope, output })
  return output.value
}
