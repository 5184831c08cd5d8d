// The requests of the polling client, on a fake clock and with a scripted `fetch`.
import type { Test } from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { test } from '../helpers/frozen-clock.ts'
import { TYPE } from '../helpers/polling/server.ts'
import { until } from '../helpers/until.ts'

function respond (status: number, body = ''): Response {
  return new Response(body, { status, headers: { 'content-type': TYPE } })
}

/** Opens a connection, whose further requests go to `answer`. */
async function open (t: Test, answer: (request: RequestInit) => Promise<Response>) {
  const requests: RequestInit[] = []
  const codes: number[] = []
  t.capture(globalThis, 'fetch', async (_url: unknown, request: RequestInit = {}) => {
    requests.push(request)
    return requests.length === 1 ? respond(200, 'token ') : answer(request)
  })
  // The middle of the range of each pause.
  t.capture(Math, 'random', () => 0.5)
  const socket = new PollingWebSocket('ws://localhost/')
  socket.onclose = ({ code }) => { codes.push(code) }
  await until(() => requests.length > 1, 'the first poll')
  return { requests, codes }
}

test('retries a failed request for about 7 s, and then closes with 1006', async (t, clock) => {
  const { codes } = await open(t, async () => respond(503))
  const ms = await clock.runUntil(() => codes.length > 0)
  t.equal(Math.round(ms / 1000), 7)
  t.strictSame(codes, [1006])
})

test('repeats a poll that has had no response for 30 s', async (t, clock) => {
  let polls = 0
  const { requests, codes } = await open(t, async ({ signal }) => {
    if (++polls > 1) return respond(410)
    return new Promise((_resolve, reject) => signal?.addEventListener('abort', reject))
  })
  t.equal(await clock.runUntil(() => requests[1]?.signal?.aborted === true), 30_000)
  await clock.runUntil(() => codes.length > 0)
  t.equal(polls, 2)
})

test('like a WebSocket, sends cookies to any origin and follows no redirect', async (t) => {
  const { requests } = await open(t, async () => respond(410))
  for (const { credentials, redirect } of requests) {
    t.strictSame({ credentials, redirect }, { credentials: 'include', redirect: 'error' })
  }
})
