// Runs a program with the real client, over real sockets and on a fake clock.
import { mock } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { WebSocket } from 'ws'
import type { Libraries } from '../baseline.ts'
import {
  TOPICS, VALUES, type CallStep, type ProcedureProgram, type Step
} from './procedure-programs.ts'
import { ProcedureServer, type Report } from './procedure-server.ts'

const CLOCK_STEP_MS = 1_000

/** What a program has observed, one event a line. */
export type Trace = readonly string[]

/** The server and the client of `libraries` may be of different versions. */
export async function runProgram (program: ProcedureProgram, libraries: Libraries): Promise<Trace> {
  const recorder = new Recorder()
  const calls = program.steps.filter((step) => step.type === 'call')
  const server = new ProcedureServer(libraries.server, calls, recorder.report)
  const url = await server.start()
  mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() })
  // The delays of reconnects and rejoins are random.
  const { random } = Math
  Math.random = () => 0.5
  // Time slices end by this clock, and decide the order of concurrent handlers.
  const startedAt = performance.now()
  performance.now = () => startedAt
  try {
    const users = ['ann', 'bob'].map((name) => new User(libraries, url, name, recorder.report))
    await drive(program, server, users, recorder)
  } finally {
    Math.random = random
    Reflect.deleteProperty(performance, 'now')
    mock.timers.reset()
  }
  return recorder.trace
}

async function drive (
  program: ProcedureProgram, server: ProcedureServer, users: User[], recorder: Recorder
): Promise<void> {
  const { websock } = server.app
  async function record (): Promise<void> {
    await settle()
    const present = TOPICS.map((topic) => websock.presence(topic).map(({ meta }) => meta))
    recorder.report('server', { present, subscriptions: websock.stats().subscriptions })
    recorder.endStep()
  }

  await record()
  for (const step of program.steps) {
    if (step.type === 'elapse') await elapse(step.ms)
    else perform(step, server, users, recorder.report)
    if (step.settles) await record()
  }
  if (program.closedBy === 'client') for (const user of users) user.close()
  await record()
  server.stopBlocking()
  await record()
  const closing = server.app.close()
  await record()
  for (const user of users) user.close()
  await elapse(CLOCK_STEP_MS)
  await closing
  await record()
}

function perform (
  step: Exclude<Step, { type: 'elapse' }>, server: ProcedureServer, users: User[], report: Report
): void {
  switch (step.type) {
    case 'call': return users[step.client]!.call(step)
    case 'cancel': return users.forEach((user) => user.cancel(step.id))
    case 'disconnect': return users[step.client]!.disconnect()
    case 'unblock': return server.unblock()
    case 'server':
      server.perform(step).catch((error) => report(`step ${step.id}`, describeError(error)))
  }
}

async function elapse (ms: number): Promise<void> {
  for (let elapsed = 0; elapsed < ms; elapsed += CLOCK_STEP_MS) {
    await settle()
    mock.timers.tick(CLOCK_STEP_MS)
  }
}

/** Waits until every handler has finished or blocked, and its messages have crossed the socket. */
async function settle (): Promise<void> {
  for (let turns = 0; turns < 40; turns++) await turn()
}

/** A client, which reports everything that an application can see of it. */
class User {
  readonly #library: Libraries['client']
  readonly #client: any
  readonly #api: any
  readonly #report: Report
  readonly #cancels = new Map<number, () => void>()
  #socket: WebSocket | undefined

  constructor ({ client: library }: Libraries, url: string, name: string, report: Report) {
    const remember = (socket: WebSocket): void => { this.#socket = socket }
    this.#library = library
    this.#report = report
    this.#client = library.connect(`${url}/${name}`, {
      WebSocket: class extends WebSocket {
        constructor (address: string | URL) {
          super(address)
          remember(this)
        }
      },
      onMessage: (message) => report(`messages of ${name}`, message),
      onError: (error) => report(`errors of ${name}`, describeError(error))
    })
    this.#client.subscribe(({ status, code }: any) => report(`state of ${name}`, { status, code }))
    this.#api = library.createApi(this.#client)
  }

  call (step: CallStep): void {
    const report = (event: unknown): void => this.#report(`call ${step.id}`, event)
    this.#start(step, report).catch((error) => report(describeError(error)))
  }

  cancel (id: number): void { this.#cancels.get(id)?.() }
  disconnect (): void { this.#socket?.terminate() }
  close (): void { this.#client.close() }

  async #start (
    { id, path, value, retry }: CallStep, report: (event: unknown) => void
  ): Promise<void> {
    const input = { id, value: VALUES[value] }
    if (path === 'join' || path === 'concurrentJoin') {
      const subscription = this.#library.joinRoom(this.#api[path], input, {
        onJoin: ({ recovered, result }) => report({ recovered, result }),
        // Positions are random.
        onMessage: ({ position, ...message }: any) => report([message, typeof position]),
        onInterrupt: (error) => report({ interrupted: describeError(error) }),
        onError: (error) => report(describeError(error)),
        onEnd: () => report('ended')
      })
      this.#cancels.set(id, () => subscription.leave())
      return
    }
    const controller = new AbortController()
    const { signal } = controller
    this.#cancels.set(id, () => controller.abort())
    if (path !== 'stream') return report(await this.#api[path](input, { signal, retry }))
    const stream = this.#library.readStream(this.#api.stream, input, { signal, window: 2 })
    for await (const message of stream) report(message)
    report('ended')
  }
}

function describeError (error: unknown): object {
  const { name, code, statusCode, data, issues } = error as Record<string, unknown>
  const fields = Object.entries({ name, code, statusCode, data, issues })
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
}

/**
 * Builds a trace. Within a step, events are sorted by subject, because the order of unrelated
 * promises is no promise of the library.
 */
class Recorder {
  readonly trace: string[] = []
  readonly #events: Array<{ subject: string, text: string }> = []

  readonly report: Report = (subject, event) => {
    const text = inspect(event, { depth: null, breakLength: Infinity, compact: true })
    this.#events.push({ subject, text })
  }

  endStep (): void {
    const sorted = this.#events.splice(0).sort((a, b) => a.subject.localeCompare(b.subject))
    this.trace.push(...sorted.map(({ subject, text }) => `${subject}: ${text}`))
  }
}
