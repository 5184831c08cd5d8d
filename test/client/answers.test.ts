// The server asks: a message with a reference, which `answer` repeats.
import t, { type Test } from 'tap'
import type { WebSocket } from 'ws'
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { Type } from 'typebox'
import { connect as connectClient } from '../../src/client/index.ts'
import { withTypeProvider, type ContractOf } from '../../src/index.ts'
import { startServer } from '../helpers/server.ts'
import { until as untilTrue } from '../helpers/until.ts'
import { connect, defer, ownWebSocket, startScripted, until, type Message } from './helpers.ts'

const REF = '123456789012345'
const ask = (socket: WebSocket, question: object): void => {
  socket.send(JSON.stringify({ event: 'confirm', ref: REF, ...question }))
}

/** A function that must not be asked. */
const never = (t: Test, why: string) => (): Message => { t.fail(why); return { event: 'no' } }

/** A server that asks each new client. */
const startAsking = (t: Test, questions: object[]) => startScripted(t, ({ socket }) => {
  for (const question of questions) ask(socket, question)
})

void t.test('a question is answered with its reference, before what is queued', async (t) => {
  const server = await startAsking(t, [{ n: 1 }, { n: 2, ref: 7 }, { n: 3, ref: undefined }])
  const client = connect(t, server.url, { queue: { messagesPerSecond: 2 } })
  client.answer('confirm', never(t, 'a newer function answers'))
  const end = client.answer('confirm', never(t, 'it was removed'))
  client.answer('confirm', async ({ n = 0 }) => Promise.resolve({ event: 'yes', n }))
  end()
  for (const event of ['a', 'b', 'c']) client.send({ event })
  await untilTrue(() => server.received.length === 5)
  t.strictSame(server.received.filter(({ event }) => event === 'yes'), [
    { event: 'yes', n: 1, ref: REF }, { event: 'yes', n: 2, ref: 7 }
  ])
  t.equal(server.received.at(-1)?.event, 'c')
})

void t.test('an answer to a request is no question', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  client.answer('answer', never(t, 'it was asked by the client'))
  await client.request({ event: 'ask' })
})

void t.test('an answer is sent on the connection that asked, and on no later one', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => { if (index === 0) ask(socket, {}) })
  const client = connect(t, server.url)
  const asked = defer<void>('question')
  const decided = defer<Message>('decision')
  client.answer('confirm', async () => { asked.resolve(); return decided.promise })
  await asked.promise
  for (const socket of server.sockets) socket.terminate()
  await until(client, 'waiting')
  await until(client, 'open')
  decided.resolve({ event: 'late' })
  await client.request({ event: 'ask' })
  t.strictSame(server.received.map(({ event }) => event), ['ask'])
})

void t.test('what fails is reported and not answered, nothing is an empty answer', async (t) => {
  const server = await startAsking(t, [{ n: 1 }, { n: 2 }, { n: 3 }])
  const errors: unknown[] = []
  const client = connectClient(server.url, {
    ...ownWebSocket, onError: (error) => errors.push((error as Error).message)
  })
  t.teardown(() => client.close())
  client.answer('confirm', (async (question: Message) => {
    if (question.n === 1) throw new Error('not now')
    return question.n === 2 ? { n: 2n } : undefined
  }) as () => Promise<object>)
  await untilTrue(() => server.received.length === 1 && errors.length === 2)
  t.strictSame(server.received, [{ ref: REF }])
  t.match(errors, ['not now', /BigInt/])
})

void t.test('`answer` answers `ws.ask`, with the types of the route', async (t) => {
  const route = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
    schema: {
      websocket: {
        receive: Type.Object({ event: Type.Literal('delete'), ref: Type.String() }),
        send: Type.Union([
          Type.Object({ event: Type.Literal('confirm'), text: Type.String() }),
          Type.Object({ event: Type.Literal('deleted'), allow: Type.Boolean(), ref: Type.String() })
        ]),
        answer: Type.Object({ allow: Type.Boolean() })
      }
    },
    websocketHandler: {
      async handleIn ({ ref }, _state, ws) {
        const { allow } = await ws.ask({ event: 'confirm', text: 'all?' })
        return ws.push({ event: 'deleted', allow, ref })
      }
    }
  })
  const server = await startServer(t, (app) => { app.get('/', route) })
  const client = connectClient<ContractOf<typeof route>>(server.url('/'), ownWebSocket)
  t.teardown(() => client.close())
  client.answer('confirm', async ({ text }) => ({ allow: text === 'all?' }))
  // @ts-expect-error: no such question
  client.answer('confirmed', () => ({ allow: true }))()
  // @ts-expect-error: no such answer
  client.answer('confirm', () => ({ allow: 'yes' }))()
  t.match(await client.request({ event: 'delete' }), { event: 'deleted', allow: true })
})
