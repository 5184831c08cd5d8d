import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import websock from '../../../src/index.ts'
import { findFreePort } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { findCodeBlock, readPage, ROOT } from '../../helpers/manual/pages.ts'
import { buildApp, echo, startRoute, startServer } from '../../helpers/server.ts'
import { isRefused } from '../../helpers/tcp.ts'
import { gate, until } from '../../helpers/until.ts'

const PAGE = 'docs/deployment/reverse-proxies.md'
const page = readPage(PAGE)

const CLIENTS = 30
/** The test decides when a shutdown ends, so no timeout may. */
const PATIENT = { closeTimeoutMs: 60_000, terminateTimeoutMs: 60_000, drain: { timeoutMs: 60_000 } }

interface Proxy {
  readonly name: string
  readonly wrap: (config: string, folder: string) => string
  readonly args: (file: string) => string[]
}

const PROXIES: readonly Proxy[] = [
  {
    name: 'nginx',
    wrap: (config, folder) =>
      `pid ${folder}/pid; error_log stderr crit; daemon off; master_process off;
      ${findCodeBlock(PAGE, 'worker_connections')}
      http { access_log off; client_body_temp_path ${folder}; proxy_temp_path ${folder};
      fastcgi_temp_path ${folder}; uwsgi_temp_path ${folder}; scgi_temp_path ${folder};
      ${config} }`,
    args: (file) => ['-e', 'stderr', '-c', file]
  },
  { name: 'haproxy', wrap: (config) => `${config}\n`, args: (file) => ['-f', file] }
]

for (const proxy of PROXIES) {
  const { name } = proxy
  void t.test(`${name} forwards the upgrade`, { skip: skipWithout(name) }, async (t) => {
    const server = await startServer(t, (app) => app.get('/ws', {
      websocketHandler: {
        init: ({ request }, ws) => ws.push(`${request.ip} ${request.protocol}`, {}),
        handleIn: (message, _state, ws) => ws.push(message)
      }
    }), { fastify: { trustProxy: '127.0.0.1' } })
    const port = await startProxy(t, proxy, [server.port, server.port])

    const url = `ws://127.0.0.1:${port}/ws`
    const headers = { 'X-Forwarded-For': '192.0.2.1', 'X-Forwarded-Proto': 'https' }
    const client = await connect(t, url, { headers })
    t.equal(await client.next(), '127.0.0.1 http', 'the address and protocol that the proxy saw')
    t.equal(await client.ask('hello'), 'hello')
    await connect(t, url, { origin: `http://127.0.0.1:${port}` })
    await t.rejects(connect(t, url, { origin: 'http://evil.example' }), { message: /403/ })
    await server.app.close()
    t.equal((await client.closed).code, 1012)
  })

  void t.test(`${name} holds hundreds of WebSockets`, { skip: skipWithout(name) }, async (t) => {
    const server = await startRoute(t, echo)
    const port = await startProxy(t, proxy, [server.port, server.port])

    // With Debian's settings, a worker of nginx is full at 383.
    for (let count = 0; count < 450; count++) await connect(t, `ws://127.0.0.1:${port}/`)
    t.equal(server.app.websock.connections.size, 450)
  })

  void t.test(`clients behind ${name} survive a rolling restart`, {
    skip: skipWithout(name)
  }, async (t) => {
    const ports = [await findFreePort(), await findFreePort()] as const
    const nodes = [await startNode(t, ports[0]), await startNode(t, ports[1])]
    const url = `ws://127.0.0.1:${await startProxy(t, proxy, ports)}/`
    const seen = new Set<number | string>()
    /** The port of the node that serves each open socket. */
    const servedBy = new Map<WebSocket, number>()
    let isOver = false
    t.teardown(() => { isOver = true })
    const stay = (): void => {
      const socket = new WebSocket(url)
      socket.on('message', (port) => servedBy.set(socket, Number(String(port))))
      socket.on('error', ({ message }) => seen.add(message))
      socket.on('close', (code) => {
        servedBy.delete(socket)
        if (isOver) return
        seen.add(code)
        setTimeout(stay, 10)
      })
    }
    const countClientsOf = (port: number): number =>
      [...servedBy.values()].filter((each) => each === port).length
    for (let i = 0; i < CLIENTS; i++) stay()
    await until(() => servedBy.size === CLIENTS, 'all clients are connected')

    for (const [index, other] of [[0, 1], [1, 0], [0, 1], [1, 0]] as const) {
      const { app, finishShutdown } = nodes[index]!
      const closed = app.close()
      // Until its shutdown ends, the node responds with 503.
      await until(() => countClientsOf(ports[other]) === CLIENTS, 'all clients have moved')
      finishShutdown()
      await closed
      // Now it refuses connections. The proxy tries it first for one of two new clients.
      for (const client of [await connect(t, url), await connect(t, url)]) {
        t.equal(await client.next(), `${ports[other]}`)
        client.close()
      }
      nodes[index] = await startNode(t, ports[index])
    }
    t.strictSame([...seen], [1012])
  })
}

/** Starts an app that greets each client with its port. Its shutdown waits for `finishShutdown`. */
async function startNode (t: Test, port: number) {
  const { app } = buildApp(t)
  const shutdown = gate()
  t.teardown(shutdown.open)
  await app.register(websock, PATIENT)
  app.get('/', {
    websocketHandler: {
      init: (_args, ws) => ws.push(`${port}`, {}),
      terminate: () => shutdown.opened
    }
  })
  await app.listen({ port, host: '127.0.0.1' })
  return { app, finishShutdown: shutdown.open }
}

/** Starts a proxy with the page's configuration in front of two ports, and returns its port. */
async function startProxy (
  t: Test, { name, wrap, args }: Proxy, ports: readonly [number, number]
): Promise<number> {
  const folder = await mkdtemp(join(tmpdir(), 'websock-proxy-'))
  const port = await findFreePort()
  const [, config = ''] = new RegExp(`\`\`\`(?:text )?${name}\n([^]*?)\`\`\``).exec(page) ?? []
  const actualPorts: Record<string, number> = { 8080: port, 3000: ports[0], 3001: ports[1] }
  // In one pass, because an actual port such as 30005 can contain a documented one.
  const ported = config.replace(/8080|3000|3001/g, (documented) => `${actualPorts[documented]}`)
  const file = join(folder, 'proxy.conf')
  await writeFile(file, wrap(ported, folder))
  const child = spawn(name, args(file), { stdio: ['ignore', 'inherit', 'inherit'] })
  const exited = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
    await rm(folder, { recursive: true, force: true })
  })
  await until(async () => {
    if (child.exitCode !== null) throw new Error(`${name} did not start with:\n${ported}`)
    return !await isRefused(port)
  }, `${name} listens on port ${port}`)
  return port
}

const [, PROGRAM = ''] = /```js\n(import cluster[^]*?)```/.exec(
  readPage('docs/deployment/multiple-processes.md')
) ?? []

// pm2 and systemd signal every process; the primary then signals the workers again.
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  void t.test(`a crashed process is replaced; ${signal} closes clients with 1012`, async (t) => {
    const folder = mkdtempSync(join(ROOT, 'recipe-'))
    const sockets = mkdtempSync('/tmp/websock-test-')
    t.teardown(() => {
      for (const path of [folder, sockets]) rmSync(path, { recursive: true, force: true })
    })
    writeFileSync(join(folder, 'server.mjs'), PROGRAM
      .replace("localEngine('chat')", `localEngine('${sockets}')`)
      .replace('port: 3000', 'port: 0')
      .replace('availableParallelism()', '2')
      .replace('// … your routes', "app.get('/ws', { websocketHandler: {} })"))
    const main = spawn(process.execPath, ['server.mjs'], {
      cwd: folder, stdio: ['ignore', 'pipe', 'inherit'], env: { PATH: process.env['PATH'] }
    })
    t.teardown(() => main.kill('SIGKILL'))
    const exited = once(main, 'exit')
    const pids = new Set<number>()
    let clients: Client[] = []
    for await (const line of createInterface({ input: main.stdout })) {
      const { pid, msg } = JSON.parse(line) as { pid: number, msg: string }
      const [, port] = /^Server listening at .*:(\d+)/.exec(msg) ?? []
      if (port === undefined || pids.has(pid)) continue
      pids.add(pid)
      if (pids.size === 2) process.kill(pid, 'SIGKILL')
      if (pids.size < 3) continue
      clients = await Promise.all(
        Array.from({ length: 20 }, () => connect(t, `ws://127.0.0.1:${port}/ws`)))
      const [first, , third] = [...pids] as [number, number, number]
      for (const each of [main.pid as number, first, third]) process.kill(each, signal)
    }
    t.equal(pids.size, 3)
    t.strictSame(await exited, [0, null])
    const codes = await Promise.all(clients.map(async ({ closed }) => (await closed).code))
    t.strictSame(codes, Array(20).fill(1012))
  })
}
