// Builds random apps with and without the plugin, and compares how they start and route.
import { once } from 'node:events'
import { request as sendRequest, type IncomingMessage, type RequestOptions } from 'node:http'
import type { AddressInfo } from 'node:net'
import { deepStrictEqual, notStrictEqual, ok } from 'node:assert'
import * as fc from 'fast-check'
import type { FastifyInstance } from 'fastify'
import t from 'tap'
import { POLLING_TYPE } from '../../src/wire/polling.ts'
import { runs } from '../helpers/random.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import {
  appPlan, buildPlannedApp, isRoutedExactly, requestsOf, type AppPlan
} from './generated-apps.ts'
import { OTHER, otherListener } from './other-listener.ts'

const OTHER_LISTENER = { status: OTHER, route: undefined }
const UPGRADE_HEADERS = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ=='
}

void t.test('an app starts and routes with the plugin as it does without it', async (t) => {
  const compared = { websocket: 0, other: 0 }
  const property = fc.asyncProperty(appPlan, async (plan) => {
    const alone = await buildPlannedApp(plan, false)
    const hosting = await buildPlannedApp(plan, true)
    try {
      deepStrictEqual(hosting.rejected, alone.rejected, 'the same routes are accepted')
      // If Fastify rejects one URL or method of a route, it keeps a broken route for the others.
      const rejected = plan.routes.filter((_route, index) => alone.rejected.includes(index))
      fc.pre(!rejected.some(({ kind, url }) => kind === 'all' || url.endsWith('?')))
      await compare(plan, alone.app, hosting.app, compared)
    } finally {
      await Promise.all([alone.app.close(), hosting.app.close()])
    }
  })
  const settings = { ...runs(CAMPAIGN ? 3000 : 200), includeErrorInReport: true }
  await t.resolves(fc.assert(property, settings))
  t.ok(compared.websocket > 0 && compared.other > 0, 'requests reach both kinds of route')
})

async function compare (
  plan: AppPlan,
  alone: FastifyInstance,
  hosting: FastifyInstance,
  compared: { websocket: number, other: number }
): Promise<void> {
  hosting.server.on('upgrade', otherListener)
  for (const app of [alone, hosting]) await app.listen({ host: '127.0.0.1', port: 0 })

  for (const { path, headers } of requestsOf(plan)) {
    const expected = await send(alone, { path, headers })
    const polling = { path, method: 'POST', headers: { ...headers, accept: POLLING_TYPE } }
    const seen = {
      get: await send(hosting, { path, headers }),
      upgrade: await send(hosting, { path, headers: { ...headers, ...UPGRADE_HEADERS } }),
      open: await send(hosting, polling, 'open ')
    }
    const { route } = expected
    const isWebsocket = route?.startsWith('websocket') === true
    if (isRoutedExactly(plan)) {
      compared[isWebsocket ? 'websocket' : 'other']++
      deepStrictEqual({ path, headers, ...seen }, {
        path,
        headers,
        get: expected,
        upgrade: isWebsocket ? { status: 101, route } : OTHER_LISTENER,
        open: isWebsocket ? { status: 200, route } : await expectedOpen()
      })
    } else {
      deepStrictEqual(seen.get, expected)
      ok(seen.upgrade.status !== 101 || seen.upgrade.route === route, 'no other route accepts it')
      notStrictEqual(seen.open.status, OTHER_LISTENER.status)
    }

    async function expectedOpen () {
      // A renamed strategy matches any value of a polling request, and then the `open` gets 404.
      const isRenamed = Object.values(plan.strategies).some((given) => given?.kind === 'renamed')
      if (isRenamed && [400, 404].includes(seen.open.status)) return seen.open
      // Like the GET, it gets 414 instead if another route's parameter is too long.
      if (isRenamed && expected.status === 414 && seen.open.status === 414) return seen.open
      return await send(alone, polling, 'open ')
    }
  }
}

/** Returns the status of the response, and the route that has sent it. */
async function send (app: FastifyInstance, options: RequestOptions, body?: string) {
  const { port } = app.server.address() as AddressInfo
  const signal = AbortSignal.timeout(20_000)
  const request = sendRequest({ host: '127.0.0.1', port, agent: false, signal, ...options })
  if (body !== undefined) request.setHeader('content-type', 'text/plain')
  request.on('upgrade', (response, socket) => {
    socket.destroy()
    request.emit('response', response)
  })
  const [response] = await once(request.end(body), 'response') as [IncomingMessage]
  response.resume()
  return { status: response.statusCode ?? 0, route: response.headers['set-cookie']?.[0] }
}
