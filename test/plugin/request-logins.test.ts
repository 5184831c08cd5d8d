// A handshake that arrives as an ordinary request: from nginx's `auth_request`, or from a proxy
// that has dropped `Upgrade`.
import { once } from 'node:events'
import { get } from 'node:http'
import { connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import { inspect } from 'node:util'
import Fastify from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect as connectClient } from '../helpers/client.ts'
import { startNginx } from '../helpers/proxy/nginx.ts'
import { startServer } from '../helpers/server.ts'

const HEADER = 'sec-websocket-protocol'
const LOGIN = 'chat, websock-user.ann, websock-token.secret'

/** Serves a route that reads the header by name, and in copies. */
async function serve (t: Test, http2: boolean, hasPlugin: boolean): Promise<string> {
  const app = Fastify({ http2 } as object)
  t.teardown(() => app.close())
  if (hasPlugin) await app.register(websock)
  app.get('/', ({ headers }) => {
    const inherited = []
    for (const name in headers) inherited.push(headers[name])
    const copies = [{ ...headers }, inherited, JSON.stringify(headers), inspect(headers)]
    return { byName: headers[HEADER], copies: JSON.stringify(copies) }
  })
  return app.listen({ host: '127.0.0.1', port: 0 })
}

async function request (url: string, http2: boolean, offer: string) {
  const headers = { [HEADER]: offer }
  if (!http2) {
    const [response] = await once(get(url, { headers, agent: false }), 'response')
    return JSON.parse(await text(response))
  }
  const session = connect(url)
  try {
    return JSON.parse(await text(session.request(headers)))
  } finally {
    session.close()
  }
}

for (const [protocol, http2] of [['HTTP/1.1', false], ['HTTP/2', true]] as const) {
  void t.test(`${protocol}: each server of the process reads a login only by name`, async (t) => {
    for (const url of [await serve(t, http2, true), await serve(t, http2, false)]) {
      const { byName, copies } = await request(url, http2, LOGIN)
      t.equal(byName, LOGIN)
      t.notMatch(copies, /secret/)
    }
  })

  void t.test(`${protocol}: a header without a login is unchanged`, async (t) => {
    const { byName, copies } = await request(await serve(t, http2, true), http2, 'chat, mqtt')
    t.equal(byName, 'chat, mqtt')
    t.match(copies, /chat, mqtt/)
  })
}

void t.test("nginx's auth_request can check a login", { skip: skipWithout('nginx') }, async (t) => {
  const { port } = await startServer(t, (app) => {
    app.get('/check', ({ raw }, reply) =>
      reply.code(raw.headers[HEADER]?.endsWith('websock-token.secret') ? 204 : 401).send())
    app.get('/', {
      websocketHandler: {
        async init (_args, ws) {
          await ws.authenticate(() => ({ sub: 'ann', exp: Infinity }))
          return ws.push({ opcode: 'text', data: 'welcome' })
        }
      }
    })
  })
  const url = `ws://127.0.0.1:${await startNginx(t, [port], `
    auth_request /check;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection upgrade;
    location = /check { internal; proxy_pass http://app; proxy_set_header Upgrade ""; }`)}/`
  const offer = (token: string) => ({ protocols: ['websock-user.ann', `websock-token.${token}`] })
  t.equal(await (await connectClient(t, url, offer('secret'))).next(), 'welcome')
  await t.rejects(connectClient(t, url, offer('guess')), /401/)
})
