// The frames that the client sends for calls, and those that it takes for a call's messages.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { connect, createApi, readStream } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { HANDOVER_PARAMETER } from '../../../src/wire/receipts.ts'
import { aborted, procedure } from '../../helpers/procedures/server.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const procedures = {
  ping: procedure.query({ handler: () => null }),
  hang: procedure.query({ handler: (_input, { signal }) => aborted(signal) }),
  count: procedure.stream({ async * handler () { yield * [1, 2, 3] } })
}

/** Connects a client, and records the frames that it sends and the messages that it delivers. */
async function open (t: Test, path: '/procedures' | '/plain') {
  const server = await startServer(t, (app) => {
    const schema = { websocket: { receive: typed(), send: typed() } }
    const handleIn = (message: unknown, _state: unknown, ws: any) => ws.push(message)
    app.get('/plain', { schema, websocketHandler: { handleIn } })
    app.get('/procedures', { schema, websocketHandler: { handleIn, procedures } } as never)
  })
  const sent: any[] = []
  const messages: unknown[] = []
  class RecordingWebSocket extends WebSocket {
    override send (data: string): void {
      if (!data.startsWith(HANDOVER_PARAMETER)) sent.push(JSON.parse(data))
      super.send(data)
    }
  }
  const client = connect<any>(server.url(path), {
    WebSocket: RecordingWebSocket,
    onMessage: (message) => { messages.push(message) }
  })
  t.teardown(() => client.close())
  return { client, sent, messages }
}

void t.test('$leave follows only a call that was sent', async (t) => {
  const { client, sent } = await open(t, '/procedures')
  const api: any = createApi(client)
  for (const isSent of [false, true]) {
    const controller = new AbortController()
    const call = api.hang(undefined, { signal: controller.signal })
    if (isSent) await api.ping()
    controller.abort()
    await t.rejects(call, { name: 'AbortError' })
    await api.ping()
  }
  const frames = sent.filter((frame) => frame.$call !== 'ping')
  const { ref, sequence } = frames[0]
  t.strictSame(frames, [{ $call: 'hang', ref, sequence }, { $leave: ref }])
})

void t.test('$ack follows only a message that was consumed', async (t) => {
  const { client, sent } = await open(t, '/procedures')
  const api: any = createApi(client)
  const stream = readStream(api.count, undefined, { window: 1 })
  await stream.next()
  t.equal(sent.length, 1)
  await stream.next()
  t.strictSame(sent.slice(1), [{ $ack: sent[0].ref, count: 1 }])
  await stream.return?.()
})

void t.test('$to and $message are ordinary fields until procedures are used', async (t) => {
  const message = { event: 'echo', $to: 'ann', $message: 'hi' }
  async function echo (path: '/procedures' | '/plain', hasApi = false): Promise<unknown[]> {
    const { client, messages } = await open(t, path)
    if (hasApi) createApi(client)
    client.send(message)
    client.send({ event: 'last' })
    await until(() => messages.some(({ event }: any) => event === 'last'))
    return messages.slice(0, -1)
  }
  t.strictSame(await echo('/plain'), [message])
  t.strictSame(await echo('/procedures'), [{ event: 'echo' }], 'the route removes them')
  t.strictSame(await echo('/plain', true), [], 'createApi claims them')
})
