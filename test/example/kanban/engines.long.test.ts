import t, { type Test } from 'tap'
import { createApi, joinRoom } from '../../../src/client/index.ts'
import { startNats, startRedis } from '../../helpers/brokers.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { sendJson } from '../../helpers/client.ts'
import { openClient } from '../../helpers/client/open-client.ts'
import { startExample, type ExampleServer } from '../../helpers/example.ts'
import { until } from '../../helpers/until.ts'

const BOARD = { boardId: 'launch' }

/** The program of each broker, and how to start it and name it to the example server. */
const BROKERS: Record<string, (t: Test) => Promise<NodeJS.ProcessEnv>> = {
  'redis-server': async (t) => ({ REDIS_URL: `redis://127.0.0.1:${(await startRedis(t)).port}` }),
  'nats-server': async (t) => ({ NATS_URL: `nats://127.0.0.1:${(await startNats(t)).port}` }),
  postgres: async (t) => ({ POSTGRES_URL: (await startPostgres(t)).url })
}

async function logIn (t: Test, server: ExampleServer, user: string): Promise<any> {
  const token = await (await sendJson(server.http('/kanban/login'), 'POST', { user })).text()
  const client = openClient(t, server.ws('/ws/kanban'), { auth: { user, getToken: () => token } })
  return createApi(client)
}

for (const [program, start] of Object.entries(BROKERS)) {
  void t.test(`the board works with ${program}`, { skip: skipWithout(program) }, async (t) => {
    const server = await startExample(t, 0, await start(t))
    const ann = await logIn(t, server, 'ann')
    const bob = await logIn(t, server, 'bob')
    const events: string[] = []
    joinRoom<object, unknown, { type: string }>(bob.boards.watch, BOARD, {
      onJoin: () => events.push('joined'),
      onMessage: ({ type }) => events.push(type),
      onError: ({ code }) => events.push(code)
    })
    await until(() => events.length > 0)

    await ann.cards.delete({ ...BOARD, cardId: 'launch-1' })
    await until(() => events.length > 1)
    await ann.members.remove({ ...BOARD, user: 'bob' })
    await until(() => events.includes('REMOVED'))
    t.strictSame(events.filter((event) => event !== 'memberRemoved'), [
      'joined', 'cardDeleted', 'REMOVED'
    ])
  })
}
