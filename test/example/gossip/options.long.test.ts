import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { startExample } from '../../helpers/example.ts'
import { joinAs, makeGame, startGossip, writeGames, type Game } from './server.ts'

const SERVER = join(import.meta.dirname, '../../../example/server.ts')
const { KnownGames, readGames } = loadExample('gossip/known-games')

/** Runs the example server until it exits. It is stopped when its output matches `last`. */
async function run (
  t: Test, env: NodeJS.ProcessEnv, last?: RegExp
): Promise<{ code: number | null, out: string, errors: string }> {
  const child = spawn(process.execPath, [SERVER], {
    env: { PATH: process.env['PATH'], PORT: '0', ...env }
  })
  t.teardown(() => child.kill('SIGKILL'))
  const ended = once(child, 'close') as Promise<[number | null]>
  const errors = text(child.stderr)
  let out = ''
  for await (const data of child.stdout) {
    out += String(data)
    if (last?.test(out) === true) child.kill('SIGTERM')
  }
  return { code: (await ended)[0], out, errors: await errors }
}

void t.test('without GOSSIP_GAMES three demo games are printed, and work', async (t) => {
  const { code, out } = await run(t, {}, /(client_secret [^\n]+\n[^]*){3}/)
  t.equal(code, 0)
  t.match(out, /connection timer[^]*Gossip.* is a chat network[^]*client_id/)
  const games = [...out.matchAll(/^ +(\w+) +client_id (\S+) +client_secret (\S+)$/gm)]
  t.equal(games.length, 3)
  const server = await startExample(t)
  for (const [, name = '', client_id, client_secret] of games) {
    await joinAs(t, server.ws('/socket'), { ...makeGame(name), client_id, client_secret } as Game)
  }
})

void t.test('the load test delivers every message', async (t) => {
  const load = join(SERVER, '../gossip/load.ts')
  const options = ['--games', '30', '--perSecond', '50', '--seconds', '1']
  const { stdout } = await promisify(execFile)(process.execPath, [load, ...options], {
    env: { PATH: process.env['PATH'] }
  })
  t.match(stdout, ' 1450 of 1450 arrived, 0 messages were lost or duplicated')
})

void t.test('the error for an invalid games file has the location of the problem', async (t) => {
  const path = writeGames(t, [])
  const good = makeGame('Ann')
  const text = JSON.stringify([makeGame('Müller')])
  const cases: Array<[unknown, RegExp]> = [
    ['[{', /cannot be read: .*JSON/],
    [Buffer.from(text, 'latin1'), /it is not UTF-8/],
    [Buffer.from(`\ufeff${text}`, 'utf16le'), /it is UTF-16/],
    [Buffer.from(`\ufeff${text}`, 'utf16le').swap16(), /it is UTF-16/],
    [Buffer.from(text, 'utf16le'), /it is UTF-16/],
    [{}, /games\.json must be array/],
    [[good, { ...good, name: 5 }], /games\.json\/1\/name must be string/],
    [[{ ...good, short_name: 'half \ud800' }], /games\.json\/0\/short_name must match/],
    [[{ ...good, client_secret: 'short' }], /games\.json\/0\/client_secret must match/],
    [[{ name: 'Ann' }], /games\.json\/0 must have required properties/],
    [[{ ...good, display_player: true }], /games\.json\/0 must not have additional properties/],
    [
      [{ ...good, connections: [{ type: 'telnet', host: 'h', port: '23' }] }],
      /games\.json\/0\/connections\/0/
    ],
    [[good, makeGame('ANN')], /The game Ann and The game ANN have the same short_name/],
    [
      [good, { ...makeGame('Bob'), client_id: good.client_id.toUpperCase() }],
      /The game Ann and The game Bob have the same client_id/
    ]
  ]
  for (const [content, error] of cases) {
    const isText = typeof content === 'string' || Buffer.isBuffer(content)
    await writeFile(path, isText ? content : JSON.stringify(content))
    t.throws(() => new KnownGames(readGames(path)), error)
  }
  await writeFile(path, `\ufeff${text}`)
  t.match(readGames(path), [{ short_name: 'Müller' }], 'with a byte order mark')
  const { code, out, errors } = await run(t, { GOSSIP_GAMES: `${path}none.json` })
  t.equal(code, 1)
  t.equal(out, '')
  t.match(errors, /^GOSSIP_GAMES: [^\n]+none\.json cannot be read: ENOENT[^\n]+\n$/, 'one line')
})

void t.test('GOSSIP_HEARTBEAT_MS that is not a number fails at startup', async (t) => {
  const { code, errors } = await run(t, { GOSSIP_HEARTBEAT_MS: 'soon' })
  t.equal(code, 1)
  t.match(errors, /^GOSSIP_HEARTBEAT_MS is a number of milliseconds/)
  // A timer of more than 2 ** 31 - 1 ms fires at once, and would close each socket.
  for (const heartbeatMs of [0, -1, 2 ** 31, Infinity]) {
    await t.rejects(
      startGossip(t, { heartbeatMs }), /GOSSIP_HEARTBEAT_MS is a number of milliseconds/
    )
  }
})

void t.test('GOSSIP_GAMES, GOSSIP_HEARTBEAT_MS and GOSSIP_ADMIN_TOKEN are used', async (t) => {
  const game = makeGame('Ann')
  const more = { display: true, display_players: true, description: '', homepage_url: '' }
  const server = await startExample(t, 0, {
    GOSSIP_GAMES: writeGames(t, [{ ...game, ...more, connections: [] }]),
    GOSSIP_HEARTBEAT_MS: '1000',
    GOSSIP_ADMIN_TOKEN: 'token'
  })
  const client = await joinAs(t, server.ws('/socket'), game)
  t.strictSame(await client.closed, { code: 4001, reason: 'goodbye' })
  const stranger = await connect(t, server.ws('/socket'))
  const restart = (authorization: string) => fetch(server.http('/gossip/restart?downtime=100'), {
    method: 'POST', headers: { authorization }
  })
  t.equal((await restart('Bearer tokem')).status, 401)
  t.equal((await restart('Bearer token')).status, 204)
  t.match(await stranger.nextJson(), { event: 'restart', payload: { downtime: Number } })
})

void t.test('POST /gossip/restart announces the downtime with up to 5 s of jitter', async (t) => {
  const server = await startGossip(t, { adminToken: 'secret word' })
  const restart = (query: string, authorization?: string) =>
    fetch(server.http(`/gossip/restart${query}`), {
      method: 'POST', headers: authorization === undefined ? {} : { authorization }
    })
  for (const authorization of [
    undefined, '', 'Bearer', 'Bearer ', 'Bearer secret', 'Bearer secret word2', 'Basic secret word',
    'secret word'
  ]) t.equal((await restart('?downtime=x', authorization)).status, 401, `${authorization}`)
  t.equal((await restart('?downtime=x', 'Bearer secret word')).status, 400)
  t.equal((await restart('?downtime=-1', 'Bearer secret word')).status, 400)
  const clients = [
    await connect(t, server.url),
    await connect(t, server.url),
    await joinAs(t, server.url, server.games.get('Ann')!)
  ]
  const heard = new Set<number>()
  for (let round = 0; round < 40; round++) {
    t.ok((await restart(round === 0 ? '' : '?downtime=15', 'Bearer secret word')).ok)
    for (const client of clients) {
      const { event, ref, payload, ...more }: any = await client.nextJson()
      t.strictSame({ event, more }, { event: 'restart', more: {} })
      t.match(ref, /^[0-9a-f-]{36}$/)
      heard.add(payload.downtime)
    }
  }
  t.strictSame([Math.min(...heard), Math.max(...heard)], [10, 20], '120 draws of eleven')
  t.ok([...heard].every(Number.isInteger))
  const url = (await startGossip(t)).http('/gossip/restart?downtime=5')
  for (const headers of [{}, { authorization: 'Bearer ' }, { authorization: 'Bearer undefined' }]) {
    t.equal((await fetch(url, { method: 'POST', headers })).status, 404, 'without an admin token')
  }
})

void t.test('POST /gossip/restart rejects an infinite downtime like any invalid one', async (t) => {
  const server = await startGossip(t, { adminToken: 'token' })
  const game = await joinAs(t, server.url, server.games.get('Ann')!)
  const restart = (downtime: string) => fetch(server.http(`/gossip/restart?downtime=${downtime}`), {
    method: 'POST', headers: { authorization: 'Bearer token' }
  })
  for (const downtime of ['soon', 'Infinity', '-Infinity', '1e999']) {
    const response = await restart(downtime)
    t.equal(response.status, 400, downtime)
    t.strictSame(await response.json(), {
      statusCode: 400,
      code: 'FST_ERR_VALIDATION',
      error: 'Bad Request',
      message: 'querystring/downtime must be integer'
    })
  }
  t.equal((await restart('15')).status, 204)
  t.match(await game.nextJson(), { event: 'restart', payload: { downtime: Number } })
})
