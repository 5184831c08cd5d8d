import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { connect, join, type Client, type JoinRequest } from '../../src/client/index.ts'
import { startNats } from '../helpers/brokers.ts'
import { skipOnWindows, skipWithout } from '../helpers/browser.ts'
import { startExample, type ExampleServer } from '../helpers/example.ts'
import { until } from '../helpers/until.ts'

// What the inbox's server does with messages that its own page never sends.

interface Inbox {
  send:
    | { event: 'list' }
    | { event: 'open', id: string }
    | { event: 'typing', id: string }
    | { event: 'say', id: string, text: string }
    | { event: 'sendVoucher', id: string, euros: number }
  receive: { event: 'token' } | { event: 'typing', author: string }
  answer: { token: string }
  joins: { list: object[], open: object }
  replies: { say: null, sendVoucher: { code: string } }
}

const example = startExample(t)

function postLogin (server: ExampleServer, account: string): Promise<Response> {
  return fetch(server.http('/inbox/login'), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ account })
  })
}

async function connectAs (t: Test, server: ExampleServer, account: string): Promise<Client<Inbox>> {
  const token = await (await postLogin(server, account)).text()
  const client = connect<Inbox>(server.ws('/ws/inbox'), { WebSocket })
  client.answer('token', () => ({ token }))
  t.teardown(() => client.close())
  return client
}

function joined (client: Client<Inbox>, request: JoinRequest<Inbox>): Promise<unknown> {
  return new Promise((resolve, reject) => {
    join(client, request, { onJoin: ({ result }) => resolve(result), onError: reject })
  })
}

void t.test('an unknown account cannot log in', async (t) => {
  t.equal((await postLogin(await example, 'nobody')).status, 401)
})

void t.test('the list omits the text of the conversations', async (t) => {
  const ann = await connectAs(t, await example, 'ann')
  const list = await joined(ann, { event: 'list' }) as object[]
  t.strictSame(list.at(-1), { id: 'chargeback', customer: 'Tom Becker', subject: 'Charged twice' })
})

void t.test("an agent's list omits an escalated conversation", async (t) => {
  const bob = await connectAs(t, await example, 'bob')
  const list = await joined(bob, { event: 'list' }) as Array<{ id: string }>
  t.strictSame(list.map(({ id }) => id), ['parcel', 'teapot', 'address'])
})

void t.test('commands check access without a join', async (t) => {
  const bob = await connectAs(t, await example, 'bob')
  const escalated = { statusCode: 403, code: 'ESCALATED' }
  await t.rejects(bob.request({ event: 'say', id: 'chargeback', text: 'hi' }), escalated)
  await t.rejects(bob.request({ event: 'sendVoucher', id: 'chargeback', euros: 1 }), escalated)
  await t.rejects(bob.request({ event: 'say', id: 'other', text: 'hi' }), { code: 'NOT_FOUND' })
})

void t.test('a typing signal without access is ignored', async (t) => {
  const ann = await connectAs(t, await example, 'ann')
  const bob = await connectAs(t, await example, 'bob')
  const cleo = await connectAs(t, await example, 'cleo')
  const typists: string[] = []
  ann.on('typing', ({ author }) => typists.push(author))
  await joined(ann, { event: 'open', id: 'chargeback' })
  await joined(ann, { event: 'open', id: 'parcel' })

  bob.send({ event: 'typing', id: 'chargeback' })
  await bob.request({ event: 'say', id: 'teapot', text: 'still connected' })
  cleo.send({ event: 'typing', id: 'parcel' })
  await until(() => typists.length > 0)
  t.strictSame(typists, ['Cleo'])
})

const ENGINES_WITHOUT_HISTORY = [
  {
    name: 'NATS',
    skip: skipWithout('nats-server'),
    variables: async (t: Test) => ({ NATS_URL: `127.0.0.1:${(await startNats(t)).port}` })
  },
  {
    // On port 0 the example's workers use no database.
    name: 'localEngine without Database',
    skip: skipOnWindows('localEngine'),
    variables: async () => ({ WORKERS: '2' })
  }
]

for (const { name, skip, variables } of ENGINES_WITHOUT_HISTORY) {
  void t.test(`on ${name}, joins work and a reply is rejected clearly`, { skip }, async (t) => {
    const server = await startExample(t, 0, await variables(t))
    const ann = await connectAs(t, server, 'ann')
    t.hasStrict(await joined(ann, { event: 'open', id: 'parcel' }), { viewers: ['Ann'] })
    await t.rejects(ann.request({ event: 'say', id: 'parcel', text: 'hi' }), { code: 'NO_HISTORY' })
    ann.close()
    await server.stop()
  })
}
