import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { ServerProcess } from '../helpers/server-process.ts'
import type { Case } from './case.ts'
import { max, type Load, type Ports, type ServerKind, type ServerReport } from './server.ts'
import { runSuite, type Result, type Target } from './suite.ts'

export interface BystanderReport {
  readonly sent: number
  readonly echoed: number
  readonly closed?: string
}

export interface Report {
  readonly results: readonly Result[]
  readonly seconds: number
  readonly bystander: BystanderReport
  /** Only for a server that this process started: its peak load, leftover sockets and CPU time. */
  readonly server?: Load & Omit<ServerReport, 'load'>
}

type OnResult = (result: Result, one: Case) => void

const HOST = '127.0.0.1'
/** Keeps a failing run from hanging. It is far above `closeTimeoutMs`. */
const HANG_TIMEOUT_MS = 30_000

/** Starts a server of this kind in a child process, and runs the cases against it. */
export async function attackChild (
  kind: ServerKind, cases: readonly Case[], onResult: OnResult
): Promise<Report> {
  // The child gets none of the test runner's environment variables. By default V8 leaves up to 48
  // MiB of garbage uncollected. With 2 MiB semi-spaces and one glibc arena, RSS reflects the memory
  // that the server really retains.
  const server = new ServerProcess(fork(join(import.meta.dirname, 'server.ts'), [kind], {
    env: { PATH: process.env['PATH'], MALLOC_ARENA_MAX: '1' },
    execArgv: ['--expose-gc', '--max-semi-space-size=2']
  }))
  const ports = await server.next<Ports>('ready')
  let peak: Load = { rss: 0, external: 0, heapUsed: 0, busyMs: 0 }
  const ask = async (): Promise<ServerReport> => {
    const report = await server.ask<ServerReport>('report')
    peak = max(peak, report.load)
    return report
  }
  const report = await attack({
    locate: (endpoint) =>
      ({ host: HOST, port: ports[endpoint], path: '/', deflate: endpoint === 'deflate' }),
    measureGrowth: async () => (await ask()).load.rss / 1024 / 1024
  }, cases, onResult)
  // The sockets of all cases must be gone.
  const deadline = performance.now() + HANG_TIMEOUT_MS
  let { sockets, cpuMs } = await ask()
  while (sockets > 0 && performance.now() < deadline) {
    await later(50)
    ;({ sockets, cpuMs } = await ask())
  }
  server.child.disconnect()
  return { ...report, server: { ...peak, sockets, cpuMs } }
}

/** Runs the cases against the server at a URL. */
export async function attackUrl (
  url: string, cases: readonly Case[], onResult: OnResult
): Promise<Report> {
  const { protocol, hostname: host, port, pathname, search } = new URL(url)
  if (protocol !== 'ws:') throw new Error(`a ws: URL is needed, not ${url}`)
  const address = { host, port: Number(port === '' ? 80 : port), path: pathname + search }
  const locate: Target['locate'] = (endpoint) => ({ ...address, deflate: endpoint === 'deflate' })
  return attack({ locate }, cases, onResult)
}

async function attack (
  target: Target, cases: readonly Case[], onResult: OnResult
): Promise<Report> {
  const { host, port, path } = target.locate('echo')
  const leave = await runBystander(`ws://${host}:${port}${path}`)
  const since = performance.now()
  const results = await runSuite(cases, target, onResult)
  const seconds = (performance.now() - since) / 1000
  return { results, seconds, bystander: await leave() }
}

/**
 * Connects a well-behaved client that sends a message every 20 ms and counts the echoes. Returns a
 * function that stops it and reports.
 */
async function runBystander (url: string): Promise<() => Promise<BystanderReport>> {
  const socket = new WebSocket(url)
  let [sent, echoed] = [0, 0]
  let closed: string | undefined
  socket.on('message', (data) => { if (String(data) === `bystander ${echoed}`) echoed++ })
  socket.on('close', (code, reason) => { closed = `${code} ${reason.toString()}`.trim() })
  await once(socket, 'open')
  const timer = setInterval(() => socket.send(`bystander ${sent++}`), 20)
  return async () => {
    clearInterval(timer)
    const deadline = performance.now() + HANG_TIMEOUT_MS
    const isWaiting = (): boolean =>
      echoed < sent && closed === undefined && performance.now() < deadline
    while (isWaiting()) await later(10)
    const witness = { sent, echoed, ...closed !== undefined && { closed } }
    socket.terminate()
    return witness
  }
}
