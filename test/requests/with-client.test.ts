import t from 'tap'
import { WebSocket } from 'ws'
import { connect } from '../../src/client/index.ts'
import { topic } from '../../src/index.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { buildRoute, fail, statusError, type RouteSpec } from './helpers.ts'

async function startWithClient (t: Teardown, spec: RouteSpec) {
  const server = await startUntyped(t, buildRoute(spec))
  const client = connect<any>(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  const request = (event: string): Promise<unknown> => client.request({ event }, { retry: true })
  return { request, websock: server.app.websock }
}

void t.test('an error reply is final, even with retry', async (t) => {
  let calls = 0
  const { request } = await startWithClient(t, {
    requests: { buy () { calls++; fail(statusError(503)) } }
  })
  await t.rejects(request('buy'), { name: 'ReplyError', statusCode: 503 })
  await request('state')
  t.equal(calls, 1)
})

void t.test("ws.stop('restart') makes the client retry with the same ref", async (t) => {
  const refs: string[] = []
  const { request } = await startWithClient(t, {
    requests: {
      buy: ({ ref }, _state, ws) => refs.push(ref) === 1 ? ws.stop('restart') : ws.reply(1)
    }
  })
  t.equal(await request('buy'), 1)
  t.strictSame(refs, [refs[0], refs[0]])
})

void t.test('a request that loses its reply is retried, and appended once', async (t) => {
  const room = topic('room', { keep: { messages: 10, ms: 60_000 } })
  const positions: string[] = []
  const { request } = await startWithClient(t, {
    requests: {
      async say ({ ref }, _state, ws) {
        positions.push(await ws.append(room, { text: 'hi' }, { id: ['ann', ref] }))
        if (positions.length === 1) ws.close(1012)
        return ws.reply()
      }
    }
  })
  t.equal(await request('say'), null)
  t.strictSame(positions, [positions[0], positions[0]])
})

void t.test('a message that repeats the ref resolves the request before its reply', async (t) => {
  const { request } = await startWithClient(t, {
    requests: {
      say ({ ref }, _state, ws) {
        ws.send({ event: 'said', ref })
        return ws.reply('reply')
      }
    }
  })
  t.match(await request('say'), { event: 'said' })
})
