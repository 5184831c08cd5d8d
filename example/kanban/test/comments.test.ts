import t from 'tap'
import { MAX_COMMENT_LENGTH, MAX_COMMENTS_PER_CARD } from '../shared/limits.ts'
import { CARD, setUp } from './setup.ts'

void t.test('adds one comment for a call and its retry', async (t) => {
  const { store, cy } = await setUp(t)
  const add = () => cy.comments.add({ ...CARD, text: 'Once' }, { ref: 'form' })
  const comment = await add()

  t.strictSame(await add(), comment)
  t.strictSame((await store.listComments(CARD)).filter(({ text }) => text === 'Once'), [comment])
})

void t.test('does not take a reused ref with another text for a retry', async (t) => {
  const { cy } = await setUp(t)
  for (const text of ['First', 'Second']) {
    t.hasStrict(await cy.comments.add({ ...CARD, text }, { ref: 'form' }), { text })
  }
})

void t.test('limits the length and the number of comments', async (t) => {
  const { store, cy } = await setUp(t)
  const add = (text: string) => cy.comments.add({ ...CARD, text })
  const tooLong = 'x'.repeat(MAX_COMMENT_LENGTH + 1)
  await t.rejects(add(tooLong), { name: 'ReplyError', statusCode: 400 })

  const { commentCount } = await store.loadCard(CARD)
  await Promise.all(Array.from({ length: MAX_COMMENTS_PER_CARD - commentCount }, () => add('Hi')))
  await t.rejects(add('Hi'), { code: 'THREAD_FULL' })
})
