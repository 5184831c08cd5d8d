// Programs with one-way messages, `replies` and `joins`. Each message scripts its callback.
import { once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import Fastify, { type FastifyInstance } from 'fastify'
import { WebSocket } from 'ws'
import { pick, type Random } from '../../helpers/random.ts'
import type { Release } from '../release.ts'
import {
  fail, pickWeighted, reportErrors, settle, type Family, type Libraries, type Trace
} from './compare.ts'

const TOPICS = ['a', 'b']
const ACTIONS = {
  subscribe: 2,
  unsubscribe: 1,
  follow: 1,
  unfollow: 1,
  track: 1,
  untrack: 1,
  broadcast: 2,
  publish: 1,
  append: 1,
  send: 1,
  post: 1,
  wait: 1
}
/** A task cannot do these. */
const CALLBACK_ACTIONS = { ...ACTIONS, ask: 1, task: 1, slowTask: 1 }
const OUTSIDE_ACTIONS = { broadcast: 1, publish: 1, store: 1 }
const ENDINGS = {
  request: { reply: 10, crash: 1, reject: 2, later: 4, laterReject: 2, stop: 1, nothing: 1 },
  join: { reply: 6, crash: 1, reject: 1 },
  message: { push: 12, nothing: 6, stop: 1, crash: 1, close: 1 }
}

interface Action {
  readonly name: keyof typeof CALLBACK_ACTIONS | keyof typeof OUTSIDE_ACTIONS
  readonly topic: string
  /** What a task does. */
  readonly inner?: readonly Action[]
}

interface Message {
  readonly event: keyof typeof ENDINGS
  readonly ref: string
  readonly guard: readonly Action[]
  readonly actions: readonly Action[]
  readonly ending: keyof typeof ENDINGS['request'] | keyof typeof ENDINGS['message']
  /** What the function of `ws.replyLater` does. */
  readonly later: readonly Action[]
}

type Step = { readonly settles: boolean } & (
  | { readonly send: Message | { readonly $leave: string } }
  | { readonly outside: Action }
)

export interface OlderProgram {
  readonly hasRequests: boolean
  readonly closedBy: 'client' | 'server'
  readonly steps: readonly Step[]
}

export const OLDER_IDIOMS: Family<OlderProgram> = { generate, run }

function generate (random: Random): OlderProgram {
  const hasRequests = random(4) > 0
  const steps = Array.from({ length: 12 }, () => generateStep(random, hasRequests))
  return { hasRequests, closedBy: pick(random, ['client', 'server'] as const), steps }
}

function generateStep (random: Random, hasRequests: boolean): Step {
  const settles = random(10) < 7
  const ref = `r${random(4)}`
  const event = pickWeighted<Message['event'] | 'outside' | 'leave'>(random, {
    message: 2, outside: 1, ...hasRequests && { request: 2, join: 2, leave: 1 }
  })
  if (event === 'leave') return { settles, send: { $leave: ref } }
  if (event === 'outside') return { settles, outside: generateAction(random, OUTSIDE_ACTIONS) }
  const guard = random(7) === 0 ? generateActions(random, CALLBACK_ACTIONS) : []
  const actions = generateActions(random, CALLBACK_ACTIONS)
  const ending = pickWeighted<Message['ending']>(random, ENDINGS[event])
  const later = ending.startsWith('later') ? generateActions(random, ACTIONS) : []
  return { settles, send: { event, ref, guard, actions, ending, later } }
}

type Weights = Partial<Record<Action['name'], number>>

function generateActions (random: Random, weights: Weights): Action[] {
  return Array.from({ length: random(5) }, () => generateAction(random, weights))
}

function generateAction (random: Random, weights: Weights): Action {
  const name = pickWeighted(random, weights)
  const isTask = name === 'task' || name === 'slowTask'
  const topic = pick(random, TOPICS)
  return isTask ? { name, topic, inner: generateActions(random, ACTIONS) } : { name, topic }
}

async function run (program: OlderProgram, { server: release }: Libraries): Promise<Trace> {
  const onServer: string[] = []
  const onClient: string[] = []
  const trace: string[] = []
  const app = Fastify({ logger: reportErrors((text) => onServer.push(`logged ${text}`)) })
  await app.register(release.default, { drain: { batchIntervalMs: 0 } })
  const actor = new Actor(release, app)
  app.get('/', defineRoute(release, actor, program.hasRequests, onServer) as never)
  const socket = new WebSocket(await app.listen({ host: '127.0.0.1', port: 0 }))
  socket.on('close', (code) => onClient.push(`closed with ${code}`))
  socket.on('message', (data) => {
    const message = JSON.parse(String(data))
    // Positions and the refs of questions are random.
    if ('ask' in message) socket.send(JSON.stringify({ ref: message.ref }))
    const fixed = 'ask' in message ? { ask: message.ask } : message
    onClient.push(JSON.stringify(fixed, (key, value) => key === 'position' ? typeof value : value))
  })
  async function record (): Promise<void> {
    await settle()
    const present = TOPICS.map((topic) => app.websock.presence(topic).map(({ meta }) => meta))
    trace.push(...onServer.splice(0), ...onClient.splice(0), `present: ${JSON.stringify(present)}`)
  }

  await once(socket, 'open')
  for (const step of program.steps) {
    if ('send' in step) socket.send(JSON.stringify(step.send))
    else void actor.act([step.outside], undefined)
    if (step.settles) await record()
  }
  if (program.closedBy === 'client') socket.close(1000)
  await record()
  await app.close()
  await record()
  return trace
}

function defineRoute ({ typed }: Release, actor: Actor, hasRequests: boolean, events: string[]) {
  const callback = (message: Message, _state: unknown, ws: any): unknown =>
    actor.act(message.actions, ws, () => actor.end(message, ws))
  const requests = { replies: { request: typed() }, joins: { join: typed() } }
  const metasOf = (entries: Array<{ meta: unknown }>): unknown[] => entries.map(({ meta }) => meta)
  return {
    schema: {
      websocket: { receive: typed(), send: typed(), info: typed(), ...hasRequests && requests }
    },
    websocketHandler: {
      init (_args: unknown, ws: any) {
        ws.subscribe('a')
        ws.signal.addEventListener('abort', () => events.push('aborted'))
        return ws.ok({})
      },
      guard: ({ guard = [] }: Message, _state: unknown, ws: any) => actor.act(guard, ws),
      on: { event: { request: callback, join: callback, message: callback } },
      handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push({ info }),
      handlePresence: ({ topic, joins, leaves }: any, _state: unknown, ws: any) =>
        ws.push({ topic, joins: metasOf(joins), leaves: metasOf(leaves) }),
      terminate ({ type, code }: any) { events.push(`terminated: ${type} ${code}`) }
    }
  }
}

/** Performs the actions of a program, and numbers what they send. */
class Actor {
  #count = 0

  constructor (readonly release: Release, readonly app: FastifyInstance) {}

  /** Stays synchronous unless an action waits, because a synchronous callback has its own rules. */
  act ([action, ...rest]: readonly Action[], ws: any, then = (): unknown => undefined): unknown {
    if (action === undefined) return then()
    const waiting = this.#perform(action, ws)
    const proceed = (): unknown => this.act(rest, ws, then)
    return waiting === undefined ? proceed() : waiting.then(proceed)
  }

  end ({ ending, ref, later }: Message, ws: any): unknown {
    switch (ending) {
      case 'reply': return ws.reply(ref)
      case 'push': return ws.push({ result: ++this.#count })
      case 'nothing': return undefined
      case 'crash': return fail()
      case 'reject': return fail(403)
      case 'stop': return ws.stop('normal', 4000, { bye: true })
      case 'close': return ws.close(4001)
      case 'later': return ws.replyLater(() => this.act(later, ws, () => ref))
      case 'laterReject': return ws.replyLater(() => this.act(later, ws, () => fail(403)))
    }
  }

  /** Returns a promise if the next action must wait for this one. */
  #perform ({ name, topic, inner = [] }: Action, ws: any): Promise<unknown> | undefined {
    const { websock } = this.app
    const message = { [name]: ++this.#count }
    const kept = this.release.topic<{ Message: object }>(`kept ${topic}`, {
      keep: { messages: 10, ms: 600_000 }
    })
    switch (name) {
      case 'wait': return turn()
      case 'follow': return ws.follow(kept, '', { last: 2 })
      case 'append': return ws.append(kept, message)
      case 'subscribe': ws.subscribe(topic); break
      case 'unsubscribe': ws.unsubscribe(topic); break
      case 'unfollow': ws.unsubscribe(kept); break
      case 'track': ws.track(topic, 'me', this.#count); break
      case 'untrack': ws.untrack(topic, 'me'); break
      case 'broadcast': websock.broadcast(topic, message); break
      case 'publish': websock.publish(topic, message); break
      case 'store': void websock.broadcast(kept, message); break
      case 'send': ws.send(message); break
      case 'post': ws.post(message); break
      // The trace shows the question. It is rejected if the connection closes first.
      case 'ask': void Promise.allSettled([ws.ask(message)]); break
      case 'task': ws.run(() => this.act(inner, ws)); break
      case 'slowTask': ws.run(() => turn().then(() => this.act(inner, ws))); break
    }
    return undefined
  }
}
