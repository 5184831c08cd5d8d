// `client.answer`: the server sends a question with a ref, and the answer repeats the ref.
import t, { type Test } from 'tap'
import type { WebSocket } from 'ws'
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { Type } from 'typebox'
import { connect as connectClient } from '../../src/client/index.ts'
import { withTypeProvider, type ContractOf } from '../../src/index.ts'
import { connect, defer, startScripted, until, type Message } from '../helpers/client/connect.ts'
import { Simulation } from '../helpers/client/simulation.ts'
import { startServer } from '../helpers/server.ts'
import { until as untilTrue } from '../helpers/until.ts'

const REF = '123456789012345'
const ask = (socket: WebSocket, question: object): void => {
  socket.send(JSON.stringify({ event: 'confirm', ref: REF, ...question }))
}

/** Returns a callback that fails the test when it is called. */
const never = (t: Test, why: string) => (): Message => { t.fail(why); return { event: 'no' } }

/** Starts a server that sends these questions on each connection. */
const startAsking = (t: Test, questions: object[]) => startScripted(t, ({ socket }) => {
  for (const question of questions) ask(socket, question)
})

void t.test('answers each message that has a ref, and repeats the ref', async (t) => {
  const server = await startAsking(t, [{ n: 1 }, { n: 2, ref: undefined }, { n: 3, ref: 7 }])
  const client = connect(t, server.url)
  client.answer('confirm', async ({ n = 0 }) => ({ event: 'yes', n }))
  await untilTrue(() => server.received.length === 2)
  t.strictSame(server.received, [{ event: 'yes', n: 1, ref: REF }, { event: 'yes', n: 3, ref: 7 }])
})

void t.test('reports a boolean, number or string as an error, and sends nothing', async (t) => {
  const values = [false, 42, 'no']
  const server = await startAsking(t, values.map((_value, n) => ({ n })))
  const errors: unknown[] = []
  const client = connect(t, server.url, { onError: (error) => { errors.push(error) } })
  client.answer('confirm', ({ n = 0 }) => values[n] as never)
  await untilTrue(() => errors.length === values.length)
  t.match(errors, ['boolean', 'number', 'string'].map((type) => ({ message: `got ${type}` })))
  client.send({ event: 'last' })
  await untilTrue(() => server.received.length > 0)
  t.strictSame(server.received, [{ event: 'last' }])
})

void t.test('answers with only the ref for undefined and null', async (t) => {
  const server = await startAsking(t, [{ n: 0 }, { n: 1 }])
  const client = connect(t, server.url)
  client.answer('confirm', ({ n }) => (n === 0 ? undefined : null) as never)
  await untilTrue(() => server.received.length === 2)
  t.strictSame(server.received, [{ ref: REF }, { ref: REF }])
})

void t.test('calls only the newest callback that has not been removed', async (t) => {
  const server = await startAsking(t, [{}])
  const client = connect(t, server.url)
  client.answer('confirm', never(t, 'a newer callback answers'))
  client.answer('confirm', () => ({ event: 'yes' }))
  const remove = client.answer('confirm', never(t, 'it was removed'))
  remove()
  await untilTrue(() => server.received.length === 1)
  t.strictSame(server.received, [{ event: 'yes', ref: REF }])
})

void t.test('sends an answer ahead of queued messages', async (t) => {
  const sim = new Simulation(t, { queue: { messagesPerSecond: 2 } })
  sim.client.answer('confirm', () => ({ text: 'answer' }))
  for (const text of ['a', 'b']) sim.client.send({ text })
  await sim.settle()
  sim.socket.push({ event: 'confirm', ref: REF })
  await sim.clock.advance(500)
  t.strictSame(sim.textsByConnection, [['a', 'answer', 'b']])
})

void t.test('does not treat the response to a request as a question', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  client.answer('answer', never(t, 'the ref belongs to a request'))
  await client.request({ event: 'ask' })
})

void t.test('does not send an answer on a later connection', async (t) => {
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

void t.test('reports a failing callback, and sends only the ref for undefined', async (t) => {
  const server = await startAsking(t, [{ n: 1 }, { n: 2 }, { n: 3 }])
  const errors: unknown[] = []
  const client = connectClient(server.url, {
    onError: (error) => errors.push((error as Error).message)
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

void t.test('answers ws.ask, with the types of the route', async (t) => {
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
  const client = connectClient<ContractOf<typeof route>>(server.url('/'))
  t.teardown(() => client.close())
  client.answer('confirm', async ({ text }) => ({ allow: text === 'all?' }))
  // @ts-expect-error: no such question
  client.answer('confirmed', () => ({ allow: true }))()
  // @ts-expect-error: no such answer
  client.answer('confirm', () => ({ allow: 'yes' }))()
  t.match(await client.request({ event: 'delete' }), { event: 'deleted', allow: true })
})
