// `renewForMs` as an app tests it, with `drive` and `connect`.
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { createProcedure, defineWebsocketRoute } from '../../../src/index.ts'
import { connect, drive } from '../../../src/testing/index.ts'
import { LIFE_SECONDS, startRenewing, UNTIL_ASKED_MS } from '../../helpers/login.ts'
import { until } from '../../helpers/until.ts'

const EXPIRED = { code: 3000, reason: 'login expired' }
const TOO_OLD = { code: 3000, reason: 'login too old' }
const HOUR_MS = 3_600_000

/** Longer than a step waits for a connection that seems idle. */
async function takeTime (): Promise<void> {
  for (let count = 0; count < 10; count++) await turn()
}

/** A token is a role and a number of seconds. */
async function verify (token: string) {
  const [role, seconds] = token.split(' ')
  await takeTime()
  return { sub: 'ann', exp: Date.now() / 1000 + Number(seconds), role }
}

function driveWith (auth: object, renewForMs: unknown = HOUR_MS): Promise<any> {
  const stepUp = createProcedure().mutation({
    async handler (_input, { ws }) { await ws?.reauthenticate(() => verify('admin 120')) }
  })
  const route = defineWebsocketRoute({
    websocketHandler: {
      async init (_args, ws) {
        await ws.authenticate(verify, { renewForMs: renewForMs as number })
      },
      procedures: { stepUp }
    }
  })
  return drive(route, { auth: { user: 'ann', ...auth } })
}

void t.test('advance renews a login until renewForMs has passed', async (t) => {
  let tokens = 0
  async function getToken (): Promise<string> {
    await takeTime()
    tokens++
    return 'user 610'
  }
  await using driven = await driveWith({ getToken })
  t.strictSame([await driven.advance(HOUR_MS - 1000), driven.end, tokens], [[], undefined, 6])
  await driven.advance(1001)
  t.strictSame(await driven.closed, TOO_OLD)
  t.strictSame(Object.values<any>(driven.app.websock.stats().routes)[0].renewals, {
    renewed: 5, changed: 0, rejected: 0, failed: 0, unanswered: 0
  })
})

void t.test('a token that would expire during the last reconnect is renewed', async (t) => {
  for (const [seconds, expectedTokens] of [[61, 1], [66, 0]]) {
    let tokens = 0
    const getToken = (): string => `user ${600 + tokens++}`
    await using driven = await driveWith({ token: `user ${seconds}`, getToken }, 60_000)
    await driven.advance(60_001)
    t.strictSame([await driven.closed, tokens], [TOO_OLD, expectedTokens], `${seconds} s`)
  }
})

for (const [name, getToken] of Object.entries<unknown>({
  'without getToken': undefined,
  'if getToken returns null': () => null,
  'if getToken throws': () => { throw new Error('offline') },
  'if the role has changed': () => 'guest 60'
})) {
  void t.test(`the login expires ${name}`, async (t) => {
    await using driven = await driveWith({ token: 'user 60', getToken })
    await driven.advance(60_000)
    t.strictSame(await driven.closed, EXPIRED)
  })
}

void t.test('renewForMs also ends a login whose first token lasts longer', async (t) => {
  await using driven = await driveWith({ token: 'user Infinity' })
  await driven.advance(HOUR_MS + 1)
  t.strictSame(await driven.closed, TOO_OLD)
})

void t.test('with Infinity, a login is renewed for ever', async (t) => {
  await using driven = await driveWith({ getToken: () => `user ${40 * 86_400}` }, Infinity)
  await driven.advance(365 * 24 * HOUR_MS)
  t.equal(driven.end, undefined)
})

void t.test('ws.reauthenticate does not extend renewForMs', async (t) => {
  await using driven = await driveWith({ token: 'user 60' }, 90_000)
  await driven.api.stepUp()
  await driven.advance(90_001)
  t.strictSame(await driven.closed, TOO_OLD)
})

void t.test('a lesser token does not renew the claims of ws.reauthenticate', async (t) => {
  await using driven = await driveWith({ getToken: () => 'user 60' })
  await driven.api.stepUp()
  await driven.advance(120_000)
  t.strictSame(await driven.closed, EXPIRED)
})

void t.test('an invalid renewForMs admits nobody', async (t) => {
  for (const renewForMs of [0, -1, NaN, '1h', null, true]) {
    await using driven = await driveWith({ token: 'user 60' }, renewForMs)
    t.equal((await driven.closed).code, 1011, String(renewForMs))
  }
})

void t.test('connect renews too, shows no receipt or token, and lets the app close', async (t) => {
  const { advance, app, results, sign } = await startRenewing(t)
  const token = sign('ann', LIFE_SECONDS)
  const client = await connect(app, '/?a=1', { auth: { user: 'ann', getToken: () => token } })
  await until(() => app.websock.stats().routes['/']?.connections.open === 1)
  await advance(UNTIL_ASKED_MS)
  await until(() => results()['renewed'] === 1)
  await app.websock.drain()
  t.equal((await client.closed).code, 1012)
  t.strictSame([client.received, client.transcript.includes(token)], [[], false])
})
