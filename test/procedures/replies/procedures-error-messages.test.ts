import t from 'tap'
import { procedure, start } from '../../helpers/procedures/server.ts'

const PROCEDURES = {
  get: procedure.query({ handler: () => ({ m: new Map() }) }),
  typed: procedure.query({
    output: { type: 'object', properties: { id: { type: 'string' } }, required: ['id'] },
    handler: () => ({})
  }),
  feed: procedure.stream({ async * handler () { yield 1 } }),
  room: procedure.join({ handler: () => null })
}

void t.test('the log of an unsendable output states its cause once', async (t) => {
  const { peer, logs } = await start(t, PROCEDURES)
  await peer.ask('get')
  await peer.ask('typed')
  t.strictSame(logs.map(({ err }) => err?.message), [
    'Cannot be sent: the output of `get`: JSON cannot hold the Map at result/m: convert it first',
    'Cannot be sent: the output of `typed`: "id" is required!'
  ])
})

void t.test('the reply to an unknown path names it, truncated', async (t) => {
  const { peer } = await start(t, PROCEDURES)
  const unknown = (path: string): string =>
    `This route has no procedure "${path}": check the path, and that the server is up to date`
  const PATHS: Array<[unknown, string]> = [
    ['cards.mvoe', unknown('cards.mvoe')],
    ['a\nb', unknown('a\\nb')],
    ['x'.repeat(5000), unknown(`${'x'.repeat(100)}…`)],
    [{ toString: null }, 'message/$call must name a procedure']
  ]
  for (const [$call, expected] of PATHS) {
    peer.send({ $call, ref: 1 })
    t.equal((await peer.next()).error.message, expected)
  }
})

void t.test('the reply to a call of the wrong kind names the function to use', async (t) => {
  const { peer } = await start(t, PROCEDURES)
  t.equal((await peer.ask('feed')).error.message, 'message/kind must be stream: use `readStream`')
  t.equal((await peer.ask('room')).error.message, 'message/kind must be join: use `joinRoom`')
  t.equal(
    (await peer.enter('get', 1)).error.message,
    'message/kind must be absent: call a query or a mutation directly'
  )
})
