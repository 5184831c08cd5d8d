// Measures what a rolling restart loses, and prints the figures. README.md has the method.
import { setTimeout as later } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { skipWithout } from '../helpers/browser.ts'
import { FUZZ_SEED, randomFrom } from '../helpers/random.ts'
import type { LogLine } from '../helpers/server.ts'
import { untilAnswered } from '../helpers/until.ts'
import { startCluster, type ClusterOptions, type Handled } from './cluster.ts'
import { countFigures, type Figures } from './figures.ts'
import { openLibraryLink } from './library-link.ts'
import { KINDS, type Kind } from './node.ts'
import { PlainLink } from './plain-link.ts'
import { expectServed, startPosts, type Statuses } from './posts.ts'
import { Traffic, type Pattern, type Report } from './traffic.ts'

const CLIENTS_PER_KIND = 25
/** Longer than the 5 s after which the client resets its backoff, as between real restarts. */
const TRAFFIC_MS = 5_500
/**
 * A limit that a slow machine does not reach. Calls need it too: the client cancels one that times
 * out, which the figures would count as lost.
 */
const TIMEOUT_MS = 60_000
const PATIENT = { terminateTimeoutMs: TIMEOUT_MS, drain: { timeoutMs: TIMEOUT_MS } }
const PATTERNS = {
  'steady traffic': { intervalMs: 40, size: 1 },
  bursts: { intervalMs: 2_000, size: 50 }
}
const WARN = 40
/** Fastify logs this error for a client that reconnects to the node that is draining. */
const DRAINING = 'The server is closing: connect again later'

interface Run extends ClusterOptions {
  /** Options of the library's clients. */
  readonly client?: { readonly handover: false }
  readonly pattern: Pattern
}

interface RunFigures extends Figures {
  /** Messages that one process has handled after a later one of their client. */
  readonly outOfOrderOnNode: number
  /** The sum of `messagesUnhandled` in the entries `websocket closed`. */
  readonly logged: number
}

interface Result extends Record<Kind, RunFigures> {
  readonly posts: Statuses
  readonly warnings: readonly LogLine[]
}

const random = randomFrom(FUZZ_SEED)
const testOptions = { skip: skipWithout('nginx'), timeout: 180_000 }

for (const [name, pattern] of Object.entries(PATTERNS)) {
  void t.test(`${name}: by default, no message is lost`, { ...testOptions }, async (t) => {
    const result = await measure(t, { options: PATIENT, drainsFirst: true, pattern })
    for (const kind of KINDS) {
      t.hasStrict(result[kind], { lost: 0, logged: 0, surplus: 0, outOfOrderOnNode: 0 }, kind)
    }
    // nginx ends a tunnel at the client's FIN, so a plain client can reach the next node while the
    // old one is still handling its messages.
    t.equal(result.library.outOfOrder, 0, 'with receipts, the order also holds across nodes')
    t.hasStrict(result.library, { unanswered: 0, unsent: 0 }, 'and each call gets its reply')
    expectServed(t, result.posts)
    t.strictSame(result.warnings, [])
  })

  void t.test(`${name}: with 'drop', losses are logged`, { ...testOptions }, async (t) => {
    const result = await measure(t, {
      options: { shutdownMessages: 'drop' },
      drainsFirst: false,
      client: { handover: false },
      pattern
    })
    expectLoggedLosses(t, result)
    const rejected = result.posts[503] ?? 0
    t.ok(rejected > 0, 'the measurement sees HTTP requests that get 503')
    const logged = result.warnings.reduce((sum, { requests = 0 }) => sum + Number(requests), 0)
    // A request can also get 503 just after the drain, as it would without this plugin.
    t.ok(logged > 0 && logged <= rejected, `warnings count ${logged} of these ${rejected}`)
  })
}

void t.test('a backlog that outlasts drain.timeoutMs is resent, or else logged', {
  ...testOptions
}, async (t) => {
  // Each burst takes 1.5 s of the 2 s until the next one.
  const result = await measure(t, {
    options: { drain: { timeoutMs: 500 } },
    writeMs: 30,
    drainsFirst: true,
    pattern: PATTERNS.bursts
  })
  t.hasStrict(result.library, { lost: 0, logged: 0, surplus: 0, outOfOrder: 0, unsent: 0 })
  const { lost, logged, surplus } = result.plain
  t.ok(logged > 0 && logged <= lost, `plain: the log counts ${logged} of ${lost} losses`)
  t.equal(surplus, 0, 'plain: no message is handled twice')
  t.equal(sumDropped(result), logged, 'warnings have the sum')
  // No server can count what is in transit when the timeout destroys a socket.
  t.ok(logged === lost || result.warnings.some(({ msg }) => msg.includes('timed out')))
  expectServed(t, result.posts)
})

function expectLoggedLosses (t: Test, result: Result): void {
  for (const kind of KINDS) {
    const { lost, logged, surplus } = result[kind]
    t.ok(lost > 0, `${kind}: the measurement sees losses`)
    t.equal(logged, lost, `${kind}: the log has their number`)
    t.equal(surplus, 0, `${kind}: no message is handled twice`)
  }
  t.equal(sumDropped(result), result.library.lost + result.plain.lost, 'warnings have the sum')
}

function sumDropped ({ warnings }: Result): number {
  return sumUnhandled(warnings.filter(({ msg }) => msg.startsWith('a shutdown has dropped')))
}

/** Restarts both nodes in turn while the clients send, and prints what has become of that. */
async function measure (t: Test, run: Run): Promise<Result> {
  const { client: clientOptions, pattern, ...clusterOptions } = run
  const cluster = await startCluster(t, clusterOptions)
  const library = startClients(t, 0, () => openLibraryLink(`${cluster.url}/library`, {
    WebSocket, callTimeoutMs: TIMEOUT_MS, ...clientOptions
  }))
  const plain = startClients(t, CLIENTS_PER_KIND, () =>
    new PlainLink(`${cluster.url}/plain`, random))
  const clients = [...library, ...plain]

  await untilOpen(clients)
  for (const client of clients) client.start(pattern, random(pattern.intervalMs))
  const stopPosts = startPosts(t, cluster.ordersUrl)
  for (const index of [0, 1] as const) {
    await later(TRAFFIC_MS)
    t.comment(`the shutdown of node ${index} took ${await cluster.restart(index)} ms`)
    await untilOpen(clients)
  }
  await Promise.all(clients.map((client) => client.finish()))
  const posts = await stopPosts()

  const messages = cluster.readMessages()
  const log = cluster.readLog()
  const closings = log.filter(({ msg }) => msg === 'websocket closed')
  function summarize (kind: Kind, ofKind: readonly Traffic[]): RunFigures {
    const reports = ofKind.map(({ report }) => report)
    const closed = closings.filter(({ route }) => route === `/${kind}`)
    const figures = {
      ...countFigures(reports, messages),
      outOfOrderOnNode: countOutOfOrderOnNode(reports, messages),
      logged: sumUnhandled(closed)
    }
    const text = Object.entries(figures).map(([name, value]) => `${name} ${value}`).join(', ')
    t.comment(`${kind} clients: ${text}`)
    return figures
  }
  return {
    library: summarize('library', library),
    plain: summarize('plain', plain),
    posts,
    warnings: log.filter(({ level, msg }) => level >= WARN && msg !== DRAINING)
  }
}

function startClients (t: Test, firstId: number, openLink: () => Traffic['link']): Traffic[] {
  return Array.from({ length: CLIENTS_PER_KIND }, (_, index) => {
    const client = new Traffic(firstId + index, openLink())
    t.teardown(() => {
      client.stop()
      client.link.close()
    })
    return client
  })
}

async function untilOpen (clients: readonly Traffic[]): Promise<void> {
  const countOffline = async () => clients.filter(({ link }) => !link.isOpen()).length
  await untilAnswered(countOffline, (count) => count === 0, TIMEOUT_MS)
}

function countOutOfOrderOnNode (reports: readonly Report[], messages: readonly Handled[]): number {
  return [...new Set(messages.map(({ pid }) => pid))]
    .map((pid) => countFigures(reports, messages.filter((message) => message.pid === pid)))
    .reduce((sum, { outOfOrder }) => sum + outOfOrder, 0)
}

function sumUnhandled (entries: readonly LogLine[]): number {
  return entries.reduce((sum, { messagesUnhandled = 0 }) => sum + Number(messagesUnhandled), 0)
}
