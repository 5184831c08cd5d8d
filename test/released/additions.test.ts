import t from 'tap'

require('../../scripts/released/accept-additions.js').acceptAdditions('0.6.0')

// The function behind `t.strictSame`. It must be read after `acceptAdditions` has replaced it.
const { strict } = require('tcompare')

const STATS = { kind: 'query', active: 0, calls: 1, failures: 0, ms: 0 }
const CLOSED = { status: 'closed', code: 1006, reason: 'failed' }

void t.test('a released test accepts new members of stats and of the client state', async (t) => {
  t.strictSame({ 'cards.get': { ...STATS, timeouts: 0 } }, { 'cards.get': STATS })
  t.strictSame([{ status: 'open', isStale: false }], [{ status: 'open' }])
})

void t.test('a released test still notices every other difference', async (t) => {
  const { ms, ...withoutMs } = STATS
  for (const [name, found, wanted] of [
    ['a changed member', { ...STATS, ms: ms + 1, timeouts: 0 }, STATS],
    ['a removed member', { ...withoutMs, timeouts: 0 }, STATS],
    ['another state', [{ status: 'open' }, { status: 'open' }], [{ status: 'open' }]],
    ['another status of a request', { 200: 1, 500: 1 }, { 200: 1 }],
    ['an old member of the state', { ...CLOSED, error: 'no url' }, CLOSED],
    ['a result with a status', { id: 1, status: 'open', password: 'x' }, { id: 1, status: 'open' }],
    ['a field that was not stripped', { name: 'ann', password: 'x' }, { name: 'ann' }]
  ] as const) {
    t.equal(strict(found, wanted).match, false, name)
  }
})

void t.test('a released test sees every log entry except the listed new ones', async (t) => {
  const messages: string[] = []
  const stream = { write: (line: string) => { messages.push(JSON.parse(line).msg) } }
  // Loaded after `acceptAdditions`, as in a released test.
  const log = require('fastify')({ logger: { stream } }).log.child({ route: '/' })
  log.warn({ a: 1 }, 'GET:/: the `info` schema has a transform')
  log.warn({ a: 1 }, 'the mailbox is full')
  t.strictSame(messages, ['the mailbox is full'])
})
