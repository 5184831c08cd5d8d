import t from 'tap'
import { BOARD, CARD, setUp } from './setup.ts'

void t.test('a search covers comments, and sends only what a result shows', async (t) => {
  const { cy } = await setUp(t)
  t.strictSame(await cy.search.cards({ ...BOARD, text: 'SCHOOLS' }), [
    { id: 'launch-1', number: 1, title: 'Write the pricing page', column: 'todo' }
  ])
})

void t.test('a search stops when it is aborted', async (t) => {
  const { cy } = await setUp(t)
  const controller = new AbortController()
  const search = cy.search.cards({ ...BOARD, text: 'page' }, { signal: controller.signal })
  controller.abort()
  await t.rejects(search, { name: 'AbortError' })
})

void t.test('a summary arrives word by word', async (t) => {
  const { cy } = await setUp(t)
  const words: string[] = []
  for await (const word of cy.summary.write(BOARD)) {
    words.push(word)
    if (word.includes('.')) {
      break
    }
  }
  t.strictSame(words, ['Website ', 'launch ', 'has ', '2 ', 'of ', '8 ', 'cards ', 'done. '])
})

void t.test('the overview counts the open cards of the boards that a user may see', async (t) => {
  const { ann, cy, dee } = await setUp(t)
  await ann.cards.move({ ...CARD, column: 'done' })
  t.equal((await cy.overview.openCards())['launch'], 5)
  t.strictSame(Object.keys(await dee.overview.openCards()), ['mobile'])
})
