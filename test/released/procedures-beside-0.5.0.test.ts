// What procedures change for the clients, nodes and routes of 0.5.0, which run from its source.
import Fastify from 'fastify'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import * as NEW_CLIENT from '../../src/client/index.ts'
import type { Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { until } from '../helpers/until.ts'
import { procedure, statusError } from '../procedures/server.ts'
import { loadCurrent, loadRelease, loadReleasedClient, type Release } from './release.ts'

const OLD = loadRelease(t, '32e6d61e')
const OLD_CLIENT = loadReleasedClient(t, '32e6d61e')
const NEW = loadCurrent()

const PROCEDURES = {
  watch: procedure.join({
    message: NEW.typed(),
    handler: (_input, { subscribe }) => subscribe('room')
  }),
  hang: procedure.query({
    handler: (_input, { signal }) => new Promise((resolve) => { signal.onabort = resolve })
  }),
  count: procedure.stream({ async * handler () { yield * [1, 2, 3] } })
}

interface NodeOptions {
  readonly procedures?: object
  readonly engine?: Engine
}

/** Starts a node with a route that was written for 0.5.0. Any info unsubscribes from the room. */
async function startNode (t: Test, release: Release, { procedures, engine }: NodeOptions = {}) {
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(release.default, engine === undefined ? {} : { engine })
  const { typed } = release
  const replies = { ping: typed(), slow: typed(), deny: typed(), listen: typed() }
  async function subscribe (_message: unknown, _state: unknown, ws: any): Promise<unknown> {
    ws.subscribe('room')
    await ws.subscriptionReady('room')
    return ws.reply(null)
  }
  const event: Record<string, (message: any, state: unknown, ws: any) => unknown> = {
    ping: (_message, _state, ws) => ws.reply(null),
    slow: (_message, _state, ws) => ws.replyLater((signal: AbortSignal) =>
      new Promise((resolve) => { signal.onabort = resolve })),
    deny () { throw statusError(403, { data: 'secret', issues: [] }) },
    echo: (message, _state, ws) => ws.push(message),
    listen: subscribe,
    open: subscribe
  }
  app.get('/', {
    schema: { websocket: { receive: typed(), send: typed(), replies, joins: { open: typed() } } },
    websocketHandler: {
      init (_args: unknown, ws: any) {
        ws.subscribe('removals')
        return ws.ok({})
      },
      on: { event },
      handleInfo: (_info: unknown, _state: unknown, ws: any) => ws.unsubscribe('room'),
      ...procedures && { procedures }
    }
  } as never)
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  await app.websock.engineReady()
  return { url, websock: app.websock }
}

/** Connects a client, and records the frames that it sends and the messages that it delivers. */
function connect (t: Test, library: typeof NEW_CLIENT, url: string) {
  const sent: any[] = []
  const messages: unknown[] = []
  class RecordingWebSocket extends WebSocket {
    override send (data: string): void {
      sent.push(JSON.parse(data))
      super.send(data)
    }
  }
  const client: any = library.connect(url, {
    WebSocket: RecordingWebSocket,
    onMessage: (message) => { messages.push(message) }
  })
  t.teardown(() => client.close())
  /** Resolves when the server has handled all earlier messages. */
  const ping = (): Promise<unknown> => client.request({ event: 'ping' })

  async function join () {
    const events: unknown[] = []
    const { leave } = library.join(client, { event: 'open' } as never, {
      onJoin: () => events.push('joined'),
      onError: (error: any) => events.push([error.statusCode, error.code, error.message])
    })
    await until(() => events.length > 0)
    return { events, leave }
  }
  return { client, sent, messages, ping, join }
}

void t.test('request and join send the frames that the client of 0.5.0 sends', async (t) => {
  const { url } = await startNode(t, OLD)
  async function record (library: typeof NEW_CLIENT, hasApi: boolean): Promise<string[]> {
    const { client, sent, ping, join } = connect(t, library, url)
    if (hasApi) library.createApi(client)
    const room = await join()
    const controller = new AbortController()
    const abandoned = client.request({ event: 'slow', at: new Date(0) }, controller)
    await ping()
    controller.abort()
    await t.rejects(abandoned, { name: 'AbortError' })
    room.leave()
    await ping()
    return sent.map((frame) => JSON.stringify(frame).replace(/"\d+"/g, '"ref"'))
  }
  const expected = await record(OLD_CLIENT, false)
  t.equal(expected.length, 5, 'the abort has sent nothing')
  t.strictSame(await record(NEW_CLIENT, false), expected)
  t.strictSame(await record(NEW_CLIENT, true), expected, 'also after createApi')
})

void t.test('$leave follows only a call that was sent, and $ack only its messages', async (t) => {
  const { url } = await startNode(t, NEW, { procedures: PROCEDURES })
  const { client, sent, ping } = connect(t, NEW_CLIENT, url)
  const api: any = NEW_CLIENT.createApi(client)
  for (const isSent of [false, true]) {
    const controller = new AbortController()
    const call = api.hang(undefined, { signal: controller.signal })
    if (isSent) await ping()
    controller.abort()
    await t.rejects(call, { name: 'AbortError' })
    await ping()
  }
  const frames = sent.splice(0).filter((frame) => !('event' in frame))
  t.strictSame(frames, [{ $call: 'hang', ref: frames[0].ref }, { $leave: frames[0].ref }])

  const stream = NEW_CLIENT.readStream(api.count, undefined, { window: 1 })
  await stream.next()
  t.equal(sent.length, 1, 'no acknowledgement precedes a consumed message')
  await stream.next()
  t.strictSame(sent.slice(1), [{ $ack: sent[0].ref, count: 1 }])
  await stream.return?.()
})

void t.test('$to and $message are ordinary fields until procedures are used', async (t) => {
  const message = { event: 'echo', $to: 'ann', $message: 'hi' }
  const old = await startNode(t, OLD)
  const plain = await startNode(t, NEW)
  const withProcedures = await startNode(t, NEW, { procedures: PROCEDURES })
  async function echo (library: typeof NEW_CLIENT, url: string, hasApi = false) {
    const { client, messages, ping, join } = connect(t, library, url)
    if (hasApi) library.createApi(client)
    await join()
    client.send(message)
    await ping()
    return messages
  }
  for (const library of [OLD_CLIENT, NEW_CLIENT]) {
    t.strictSame(await echo(library, old.url), [message])
    t.strictSame(await echo(library, plain.url), [message])
    t.strictSame(await echo(library, withProcedures.url), [{ event: 'echo' }])
  }
  t.strictSame(await echo(NEW_CLIENT, old.url, true), [], 'createApi claims them')
})

const ENDINGS = [
  ['revoke', { statusCode: 451, code: 'REMOVED', message: 'Bye' }, [451, 'REMOVED', 'Bye']],
  ['endJoins', undefined, [410, 'FST_WEBSOCK_ENDED', String]]
] as const

for (const [method, reason, error] of ENDINGS) {
  void t.test(`${method} ends the joins and subscriptions of a client of 0.5.0`, async (t) => {
    const network = new MemoryNetwork()
    const sender = await startNode(t, NEW, { engine: network.createEngine() })
    const other = await startNode(t, NEW, { engine: network.createEngine() })
    for (const { url, websock } of [sender, other]) {
      const member = connect(t, OLD_CLIENT, url)
      const listener = connect(t, OLD_CLIENT, url)
      const { events } = await member.join()
      await listener.client.request({ event: 'listen' })

      sender.websock.broadcast('room', { event: 'before' })
      await sender.websock[method]('room', reason)
      websock.broadcast('room', { event: 'after' })
      await Promise.all([member.ping(), listener.ping()])
      t.equal(events.length, 2, 'the end is not taken for a successful join')
      t.match(events, ['joined', error])
      for (const { messages } of [member, listener]) {
        t.strictSame(messages.map(({ event }: any) => event), ['before'])
      }
    }
  })
}

void t.test('a node of 0.5.0 reaches the joins of procedures, and revokes them', async (t) => {
  const network = new MemoryNetwork()
  const old = await startNode(t, OLD, { engine: network.createEngine() })
  const { url } = await startNode(t, NEW, {
    engine: network.createEngine(), procedures: PROCEDURES
  })
  const api: any = NEW_CLIENT.createApi(connect(t, NEW_CLIENT, url).client)
  const events: unknown[] = []
  NEW_CLIENT.joinRoom(api.watch, undefined, {
    onJoin: () => events.push('joined'),
    onMessage: (message) => events.push(message),
    onError: (error: any) => events.push(error.statusCode)
  })
  await until(() => events.length === 1)
  old.websock.broadcast('room', { event: 'hello' })
  old.websock.publish('removals', 'room')
  await until(() => events.length === 3)
  t.strictSame(events, ['joined', { event: 'hello' }, 403])
})

void t.test('a handler with its own property `procedures` works as on 0.5.0', async (t) => {
  const message = { event: 'echo', $call: 'add', $to: 'ann' }
  for (const release of [OLD, NEW]) {
    const { url } = await startNode(t, release, { procedures: { add: () => 1, then: 2 } })
    const { client, messages, ping } = connect(t, OLD_CLIENT, url)
    client.send(message)
    await ping()
    t.strictSame(messages, [message])
  }
})

void t.test('the stats of `joins` have no count `completed`', async (t) => {
  const stats: unknown[] = []
  for (const release of [OLD, NEW]) {
    const { url, websock } = await startNode(t, release)
    const { ping, join } = connect(t, OLD_CLIENT, url)
    const left = await join()
    left.leave()
    const { events } = await join()
    if (release === OLD) websock.publish('removals', 'room')
    else await websock.endJoins('room')
    await until(() => events.length === 2)
    await ping()
    stats.push(websock.stats().routes['/']?.joins)
  }
  t.match(stats[0], { open: { ended: { left: 1, revoked: 1 } } })
  t.strictSame(stats[1], stats[0])
})

void t.test('the ReplyError of a request has the fields that it had in 0.5.0', async (t) => {
  const { url } = await startNode(t, NEW, { procedures: PROCEDURES })
  const [before, now] = await Promise.all([OLD_CLIENT, NEW_CLIENT].map((library) =>
    connect(t, library, url).client.request({ event: 'deny' })
      .catch((error: object) => ({ ...error }))))
  t.match(before, { statusCode: 403 })
  t.strictSame(now, before)
})
