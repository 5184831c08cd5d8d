// The blocks that log a client in with other providers, through a gateway, or as a guest.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import Fastify, { type FastifyInstance } from 'fastify'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import jsonwebtoken from 'jsonwebtoken'
import { connect } from '../../helpers/client.ts'
import { openClient, untilClosed } from '../../helpers/client/open-client.ts'
import { ANOTHER_USER, claimsOf, REJECTED, SECRET } from '../../helpers/login.ts'
import { until } from '../../helpers/until.ts'
import type { Sandbox, Scenario } from './sandbox.ts'

const GATEWAY = 'docs/deployment/reverse-proxies.md 2'
const JOSE = 'example/recipes/login-providers.md 1'
const JSONWEBTOKEN = 'example/recipes/login-providers.md 2'
const OTHER_VERIFIER = 'example/recipes/login-providers.md 3'
const REFRESH_COOKIE = 'example/recipes/login-providers.md 4'
const GUESTS = 'example/recipes/login-providers.md 5'
const PLAIN_COOKIE = 'example/recipes/login-providers.md 6'
const SESSION_CHECK = 'example/recipes/session-check.md 1'

export const LOGIN_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async [GATEWAY] (sandbox) {
    const upstream = await serveVerifier(sandbox, (token) => claimsOf(token))
    sandbox.declared['upstream'] = upstream.listeningOrigin
    const { gateway } = await sandbox.loadVariables(GATEWAY, 'gateway')
    const url = `${(await gateway.listen()).replace('http', 'ws')}/ws`
    assert.equal(await logIn(sandbox, 'ann', url), 'ann')
    assert.deepEqual(await logIn(sandbox, 'bob', url), ANOTHER_USER)
  },

  async [JOSE] (sandbox) {
    const { publicKey, privateKey } = await generateKeyPair('ES256')
    const keyServer = Fastify({ forceCloseConnections: true })
      .get('/', async () => ({ keys: [await exportJWK(publicKey)] }))
    sandbox.teardown(() => keyServer.close())
    const jwksUri = await keyServer.listen({ host: '127.0.0.1', port: 0 })
    sandbox.declared['provider'] = { issuer: 'provider', jwksUri, audience: 'this app' }
    const issue = (aud: string) => new SignJWT({ ...claimsOf('ann'), iss: 'provider', aud })
      .setProtectedHeader({ alg: 'ES256' })
      .sign(privateKey)

    await serveBlock(sandbox, JOSE)

    assert.equal(await logIn(sandbox, await issue('this app')), 'ann')
    assert.deepEqual(await logIn(sandbox, await issue('another app')), REJECTED)
  },

  async [JSONWEBTOKEN] (sandbox) {
    sandbox.declared['secret'] = SECRET
    await serveVerifier(sandbox, (await sandbox.loadVariables(JSONWEBTOKEN, 'verify')).verify)
    assert.equal(await logIn(sandbox, jsonwebtoken.sign(claimsOf('ann'), SECRET)), 'ann')
    assert.deepEqual(await logIn(sandbox, jsonwebtoken.sign(claimsOf('ann'), 'another')), REJECTED)
  },

  async [OTHER_VERIFIER] (sandbox) {
    class InvalidTokenError extends Error {}
    async function verifyToken (token: string): Promise<object> {
      if (token === 'invalid') throw new InvalidTokenError()
      if (token === 'unchecked') throw new Error('the provider is unavailable')
      return { uid: 'ann', exp: claimsOf('ann').exp }
    }
    sandbox.declared['sdk'] = { verifyToken, InvalidTokenError }
    await serveVerifier(sandbox, (await sandbox.loadVariables(OTHER_VERIFIER, 'verify')).verify)
    assert.equal(await logIn(sandbox, 'valid'), 'ann')
    assert.deepEqual(await logIn(sandbox, 'invalid'), REJECTED)
    assert.deepEqual(await logIn(sandbox, 'unchecked'), { code: 1011, reason: '' })
    assert.equal(sandbox.errors.splice(0).length, 1)
  },

  async [REFRESH_COOKIE] (sandbox) {
    await serveVerifier(sandbox, (token) => token === 'fresh' ? claimsOf('ann') : undefined)
    const tokens = ['stale', 'fresh']
    sandbox.respond = async () => new Response(tokens.shift())
    const { client } = await sandbox.loadVariables(REFRESH_COOKIE, 'client')
    assert.equal((await client.request({})).user, 'ann')
    assert.deepEqual(tokens, [])
  },

  async [GUESTS] (sandbox) {
    const app: any = await serveBlock(sandbox, GUESTS)
    assert.equal(await logIn(sandbox, undefined), null)
    assert.equal(await logIn(sandbox, app.jwt.sign(claimsOf('ann'))), 'ann')
    assert.deepEqual(await logIn(sandbox, 'invalid'), REJECTED)
  },

  async [PLAIN_COOKIE] (sandbox) {
    const user = 'Zoë (admin)'
    sandbox.declared['user'] = user
    await serveVerifier(sandbox, () => claimsOf(user))
    const { socket } = await sandbox.loadVariables(PLAIN_COOKIE, 'socket')
    await until(() => socket.readyState === socket.OPEN)
    socket.send('{}')
    assert.deepEqual(JSON.parse((await once(socket, 'message'))[0]), { user })
  },

  async [SESSION_CHECK] (sandbox) {
    const active = new Set(['session=a'])
    sandbox.declared['isActive'] = async (cookie: string) => active.has(cookie)
    sandbox.edit(SESSION_CHECK, (source) => source.replace('30_000', '5'))
    const { app } = await sandbox.loadVariables(SESSION_CHECK, 'app')
    await app.listen()
    const open = (cookie: string) =>
      connect(sandbox, sandbox.url('/account'), { headers: { cookie } })
    const client = await open('session=a')
    const stranger = await open('session=b')
    assert.deepEqual(await stranger.closed, { code: 4401, reason: 'not logged in' })

    active.clear()

    assert.deepEqual(await client.closed, { code: 4401, reason: '' })
  }
}

/** The members of a handler that respond to each request with the user of the state. */
const WHOAMI = {
  handleIn ({ data }: any, { user }: any, ws: any): unknown {
    return ws.push(JSON.stringify({ ref: JSON.parse(data).ref, user }))
  }
}

/** Starts the app of a block, whose route also tells a client its user. */
async function serveBlock (sandbox: Sandbox, name: string): Promise<FastifyInstance> {
  sandbox.declared['WHOAMI'] = WHOAMI
  sandbox.edit(name, (source) =>
    `declare const WHOAMI: object\n${source.replace('websocketHandler: {', '$& ...WHOAMI,')}`)
  const { app } = await sandbox.loadVariables(name, 'app')
  await app.listen()
  return app
}

/** Starts an app that tells a client its user. */
async function serveVerifier (
  sandbox: Sandbox, verify: (token: string) => unknown
): Promise<FastifyInstance> {
  const app = await sandbox.createApp()
  await app.get('/ws', {
    websocketHandler: {
      ...WHOAMI,
      async init (_args: unknown, ws: any) {
        const { sub } = await ws.authenticate(verify)
        return ws.ok({ user: sub })
      }
    }
  } as never).listen()
  return app
}

/** Connects once, as ann or as a guest. Resolves with the route's user, or else with the close. */
async function logIn (sandbox: Sandbox, token: string | undefined, url = sandbox.url('/ws')) {
  const client = openClient(sandbox, url, {
    ...token !== undefined && { auth: { user: 'ann', getToken: () => token } },
    shouldReconnect: () => false
  })
  return client.request({}).then(({ user }: any) => user, () => untilClosed(client))
}
