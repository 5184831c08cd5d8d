// The token recipe with the client's default options, when no valid token is at hand.
import t from 'tap'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { apiOf, openClient, startPlugin, untilClosed } from './helpers.ts'

/** `getToken` is called with the number of the question. The token `short` expires immediately. */
async function start (t: Teardown, getToken: (question: number) => unknown) {
  async function verifyToken (token: string) {
    return { sub: 'ann', exp: Date.now() / 1000 + (token === 'short' ? 0 : 3600) }
  }
  const server = await startPlugin(t, 'recipes/token-auth', { options: { verifyToken } })
  const errors: unknown[] = []
  const client = openClient(t, server.url('/ws/token'), {
    onError: (error: unknown) => errors.push(error)
  })
  const closeCodes: number[] = []
  client.subscribe((state) => { if ('code' in state) closeCodes.push(state.code) })
  let questions = 0
  client.answer('authenticate', async () => ({ token: await getToken(++questions) }))
  const whoami = () => apiOf(client).whoami(undefined, { retry: true })
  return { client, closeCodes, errors, whoami }
}

// Two of these tests wait for the server's second question.
t.jobs = 2

void t.test('asks again on the same connection when fetching the token fails', async (t) => {
  const failure = new TypeError('Failed to fetch')
  const { closeCodes, errors, whoami } = await start(t, (question) => {
    if (question === 1) throw failure
    return 'valid'
  })
  t.equal(await whoami(), 'ann')
  t.strictSame([closeCodes, errors], [[], [failure]])
})

void t.test('accepts a slow answer to the first question after it has asked again', async (t) => {
  const askedAgain = gate()
  const { closeCodes, whoami } = await start(t, async (question) => {
    if (question === 1) {
      await askedAgain.opened
      return 'valid'
    }
    askedAgain.open()
    throw new TypeError('Failed to fetch')
  })
  t.equal(await whoami(), 'ann')
  t.strictSame(closeCodes, [])
})

for (const token of [null, undefined, '']) {
  void t.test(`rejects the missing token ${JSON.stringify(token)} once`, async (t) => {
    const { client, closeCodes } = await start(t, () => token)
    t.strictSame(await untilClosed(client), { code: 4401, reason: 'unauthorized' })
    t.strictSame(closeCodes, [4401])
  })
}

void t.test('the client reconnects with a new token when its token expires', async (t) => {
  const { closeCodes, whoami } = await start(t, (question) => question === 1 ? 'short' : 'valid')
  await until(() => closeCodes.length > 0)
  t.equal(await whoami(), 'ann')
  t.strictSame(closeCodes, [3000])
})
