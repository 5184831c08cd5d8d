import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { startNats, startRedis } from '../helpers/brokers.ts'
import { startPostgres } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect, connectAndSend, refused, type Client } from '../helpers/client.ts'
import { startExample } from '../helpers/example.ts'

/** Shared by the tests that do not stop their server. */
const example = startExample(t)

void t.test('the connection timer sends the path and whole seconds', async (t) => {
  const server = await example
  const started = performance.now()
  const path = '/ws/connection_timer/ann%20%2F%3Cb%3E%C3%A9'
  const asking = await connect(t, server.ws(path))
  const waiting = await connect(t, server.ws(`${path}?everyMs=510`))

  /** Expects a message that reports at least `leastMs`. A busy machine may report more. */
  const expectSeconds = async (client: Client, start: string, leastMs: number): Promise<void> => {
    const text = String(await client.next())
    const seconds = Number(text.slice(start.length + 1, -'s.'.length))
    t.equal(text, `${start} ${seconds}s.`)
    t.ok(seconds >= Math.floor(leastMs / 1000), `${seconds} s at ${leastMs} ms or later`)
    t.ok(seconds <= Math.floor((performance.now() - started) / 1000), 'rounded down')
  }

  for (const message of [
    'anything else', Buffer.from('request_timer'), 'request_timer ', 'request_timer'
  ]) asking.send(message)
  await expectSeconds(asking, `Connected to ${path} for`, 0)
  await expectSeconds(waiting, `Alert for ${path} after`, 510)
  await expectSeconds(waiting, `Alert for ${path} after`, 1020)
  asking.send('request_timer')
  await expectSeconds(asking, `Connected to ${path} for`, 1020)
  for (const [given, shown] of [['', ''], ["/a-._~!'()*%25%3A", '/a-._~%21%27%28%29%2A%25%3A']]) {
    const client = await connect(t, server.ws(`/ws/connection_timer${given}`))
    client.send('request_timer')
    await expectSeconds(client, `Connected to /ws/connection_timer${shown} for`, 0)
  }
})

void t.test('the connection timer accepts integer intervals from 50 to 3,600,000 ms', async (t) => {
  const server = await example
  for (const everyMs of [
    '49', '3600001', '-1', '0', '99.5', 'soon', '', '1e9', '100&everyMs=200'
  ]) {
    const { status } = await refused(server.ws(`/ws/connection_timer/x?everyMs=${everyMs}`))
    t.equal(status, 400, everyMs)
  }
  for (const everyMs of ['50', '3600000']) {
    const client = await connect(t, server.ws(`/ws/connection_timer/x?everyMs=${everyMs}`))
    client.close()
    await client.closed
  }
})

void t.test('the echo returns each message unchanged', async (t) => {
  const server = await example
  const client = await connect(t, server.ws('/ws/echo'))
  const largest = randomBytes(1024 * 1024)
  for (const message of [
    '', 'héllo', Buffer.alloc(0), Buffer.from([0, 255]), 'x'.repeat(100_000), largest
  ]) {
    client.send(message)
    const echoed = await client.next(20_000)
    t.equal(typeof echoed, typeof message)
    t.ok(Buffer.from(echoed as string).equals(Buffer.from(message as string)))
  }
  client.send(Buffer.alloc(largest.length + 1))
  t.equal((await client.closed).code, 1009, 'one more byte is too large')
})

void t.test('the chat sends messages, joins and leaves to everybody in the room', async (t) => {
  const server = await example
  const ann = await connect(t, server.ws('/ws/chat/lobby?nick=ann'))
  t.strictSame(await ann.nextJson(), { event: 'here', nicks: ['ann'] })
  t.match(await ann.nextJson(), { event: 'joined', nick: 'ann', at: Number })
  const elsewhere = await connect(t, server.ws('/ws/chat/attic?nick=eve'))
  t.strictSame(await elsewhere.nextJson(), { event: 'here', nicks: ['eve'] })
  t.match(await elsewhere.nextJson(), { event: 'joined', nick: 'eve' })
  const bob = await connect(t, server.ws('/ws/chat/lobby?nick=bob'))
  t.strictSame(await bob.nextJson(), { event: 'here', nicks: ['ann', 'bob'] })
  t.match(await bob.nextJson(), { event: 'joined', nick: 'bob' })
  t.match(await ann.nextJson(), { event: 'joined', nick: 'bob' })
  bob.send({ event: 'say', text: '<b>hi</b>' })
  t.match(await ann.nextJson(), { event: 'said', from: 'bob', text: '<b>hi</b>', at: Number })
  t.match(
    await bob.nextJson(), { event: 'said', from: 'bob', text: '<b>hi</b>' }, 'echoed to Bob'
  )
  const second = await connect(t, server.ws('/ws/chat/lobby?nick=bob'))
  t.strictSame(await second.nextJson(), { event: 'here', nicks: ['ann', 'bob'] })
  second.close()
  await second.closed
  bob.send({ event: 'say', text: 'still here' })
  t.match(await ann.nextJson(), { text: 'still here' }, 'a second tab is not announced')
  bob.socket.terminate()
  t.match(await ann.nextJson(), { event: 'left', nick: 'bob' })
  elsewhere.send({ event: 'say', text: 'alone' })
  t.match(
    await elsewhere.nextJson(), { event: 'said', text: 'alone' }, 'no message of the other room'
  )
})

void t.test('the chat rejects nicks and messages that do not match its schemas', async (t) => {
  const server = await example
  t.equal((await refused(server.ws('/ws/chat/lobby'))).status, 400, 'no nick')
  t.equal((await refused(server.ws(`/ws/chat/lobby?nick=${'n'.repeat(33)}`))).status, 400)
  for (const message of [
    { event: 'say', text: '' }, { event: 'say' }, { event: 'shout', text: 'x' },
    { event: 'say', text: 'x'.repeat(2001) }
  ]) {
    const client = await connectAndSend(t, server.ws('/ws/chat/lobby?nick=mal'), message)
    t.equal((await client.closed).code, 1008)
  }
})

const openNodes = (start: (t: Test) => Promise<NodeJS.ProcessEnv>) => async (t: Test) => {
  const program = join(import.meta.dirname, '../../example/two-nodes.ts')
  const child = spawn(process.execPath, [program], {
    env: { PATH: process.env['PATH'], PORTS: '0,0', ...await start(t) },
    stdio: ['ignore', 'pipe', 'inherit']
  })
  const exited = once(child, 'exit')
  // SIGTERM, because the parent cannot forward SIGKILL to its two nodes.
  t.teardown(() => child.kill())
  const urls: string[] = []
  for await (const line of createInterface({ input: child.stdout })) {
    const at = /http:(\/\/127\.0\.0\.1:\d+)\/chat/.exec(line)?.[1]
    if (at !== undefined && urls.push(`ws:${at}`) === 2) break
  }
  child.stdout.resume()
  return { urls, stop: async () => { child.kill('SIGTERM'); return (await exited)[0] } }
}

for (const [name, program, open] of [
  ['without a broker', 'node', openNodes(async () => ({}))],
  ['over Redis', 'redis-server', openNodes(async (t) =>
    ({ REDIS_URL: `redis://127.0.0.1:${(await startRedis(t)).port}` }))],
  ['over NATS', 'nats-server', openNodes(async (t) =>
    ({ NATS_URL: `nats://127.0.0.1:${(await startNats(t)).port}` }))],
  ['over PostgreSQL', 'postgres', openNodes(async (t) =>
    ({ POSTGRES_URL: (await startPostgres(t)).url }))],
  // The cluster module distributes connections round-robin.
  ['on one port', 'node', async (t: Test) => {
    const { ws, stop } = await startExample(t, 0, { WORKERS: '2' })
    return { urls: [ws(''), ws('')], stop }
  }]
] as const) {
  void t.test(`two processes form one chat ${name}`, { skip: skipWithout(program) }, async (t) => {
    const { urls, stop } = await open(t)
    const [ann, bob] = [
      await connect(t, `${urls[0]}/ws/chat/lobby?nick=ann`),
      await connect(t, `${urls[1]}/ws/chat/lobby?nick=bob`)
    ]
    t.match(await bob.nextJson(), { event: 'here' })
    let joined: { event: string, nick?: string }
    do joined = await ann.nextJson()
    while (joined.nick !== 'bob')
    ann.send({ event: 'say', text: 'hello' })
    let said: { event: string }
    do said = await bob.nextJson()
    while (said.event !== 'said')
    t.match(said, { from: 'ann', text: 'hello' })
    const exit = stop()
    t.equal((await bob.closed).code, 1012)
    t.equal(await exit, 0)
  })
}

void t.test('the server serves its pages, and no other files', async (t) => {
  const server = await example
  for (const path of ['/', '/connection-timer', '/chat', '/answer', '/gossip']) {
    const page = await fetch(server.http(path))
    t.equal(page.status, 200)
    t.match(page.headers.get('content-type'), /^text\/html/)
    t.equal(page.headers.get('content-security-policy'), "default-src 'self'")
  }
  t.equal((await fetch(server.http('/pages/../server.ts'))).status, 404)
})
