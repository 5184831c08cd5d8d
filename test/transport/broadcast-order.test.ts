import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import type { WebsocketContext } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../helpers/random.ts'
import {
  closeFrame, connectRaw, frame, handshake, text, wire, type RawClient
} from '../helpers/raw.ts'
import { startRoute, startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'

// `FUZZ_TRIAL=12` repeats trial 12. `FAN_OUT_TRIALS=10000` sets the number of trials.
const TRIALS = Number(process.env.FAN_OUT_TRIALS ?? 200)
const ONLY = process.env.FUZZ_TRIAL
const TOPICS = ['one', 'two']
const KINDS = {
  plain: {},
  wait: { slowPeer: 'wait' },
  narrow: { maxBufferedBytes: 4096, slowPeer: 'wait' },
  compressed: { compress: true }
} as const
/** For trials with long messages. The raw client does not inflate. */
const LONG_KINDS = ['plain', 'wait', 'narrow'] as const
const LONG = 'x'.repeat(30_000)

t.setTimeout(Math.max(180_000, TRIALS * 100))

/** One action of a callback. All actions run in the tick in which the message was read. */
type Step =
  | { do: 'broadcast', topic: string, except: number, text: string, long?: boolean }
  | { do: 'subscribe' | 'unsubscribe', who: number, topic: string }
  | { do: 'readBufferedBytes', who: number }
interface Script { steps: Step[], push: string[], stop?: boolean }

/** The model of one connection. */
interface Member {
  readonly ws: WebsocketContext<string, string, unknown>
  readonly topics: Set<string>
  /** The frames that its client must receive, in order. */
  readonly expected: string[]
  /** The topics that the running callback has subscribed to. */
  readonly newTopics: Set<string>
  /** Broadcasts on those topics, which must follow the callback's result. */
  readonly held: string[]
  open: boolean
}

/** Runs each step on the real server and on the model. */
class Room {
  readonly server: () => TestServer
  readonly members: Member[] = []

  constructor (server: () => TestServer) {
    this.server = server
  }

  run (own: Member, { steps, push, stop = false }: Script): unknown {
    for (const step of steps) this.#do(step, own)
    own.expected.push(...push.map((text) => `text ${text}`), ...own.held.splice(0))
    own.newTopics.clear()
    if (!stop) return push.length > 0 ? own.ws.push(push) : undefined
    this.close(own)
    return own.ws.stop('normal', 1000, push)
  }

  close (member: Member): void {
    if (member.open) member.expected.push('close 1000')
    member.open = false
  }

  #do (step: Step, own: Member): void {
    if (step.do === 'broadcast') {
      const excluded = this.members[step.except]
      const { websock } = this.server().app
      const text = `${step.text}${step.long === true ? LONG : ''}`
      const options = excluded === undefined ? {} : { except: excluded.ws.ref }
      websock.broadcast(step.topic, text, options)
      for (const member of this.members) {
        if (member === excluded || !member.open || !member.topics.has(step.topic)) continue
        (member.newTopics.has(step.topic) ? member.held : member.expected).push(`text ${text}`)
      }
      return
    }
    const member = this.members[step.who]
    if (member?.open !== true) return
    if (step.do === 'readBufferedBytes') member.ws.bufferedBytes.toFixed()
    else {
      member.ws[step.do](step.topic)
      member.topics[step.do === 'subscribe' ? 'add' : 'delete'](step.topic)
      if (step.do === 'subscribe' && member === own) own.newTopics.add(step.topic)
    }
  }
}

async function startRooms (t: Teardown): Promise<TestServer & { rooms: Map<string, Room> }> {
  const rooms = new Map<string, Room>()
  const server = await startServer(t, (app) => {
    for (const [kind, websocketOptions] of Object.entries(KINDS)) {
      app.get(`/${kind}/:room`, {
        schema: {
          params: Type.Object({ room: Type.String() }),
          querystring: Type.Object({ topics: Type.String() })
        },
        websocketOptions,
        websocketHandler: {
          init: ({ params, query }, ws) => {
            const topics = new Set(query.topics.split('-').filter(Boolean))
            for (const topic of topics) ws.subscribe(`${params.room} ${topic}`)
            const room = rooms.get(params.room) as Room
            const member: Member = {
              ws: ws as never,
              topics: new Set([...topics].map((topic) => `${params.room} ${topic}`)),
              expected: ['text ready'],
              newTopics: new Set(),
              held: [],
              open: true
            }
            room.members.push(member)
            return ws.push('ready', { room, member })
          },
          handleIn: ({ data }, { room, member }) =>
            room.run(member, JSON.parse(String(data)) as Script) as never,
          // The pong has been sent.
          handleControl: (_frame, { member }) => { member.expected.push('pong') }
        }
      })
    }
  })
  return { ...server, rooms }
}

function buildScript (random: Random, room: string, long: boolean, count: () => number): Script {
  const topic = (): string => `${room} ${pick(random, TOPICS)}`
  const steps = Array.from({ length: random(6) }, (): Step => {
    const choice = random(10)
    if (choice < 7) {
      const [where, except, text] = [topic(), random(12), `${count()}`]
      return { do: 'broadcast', topic: where, except, text, long: long && random(3) === 0 }
    }
    if (choice === 9) return { do: 'readBufferedBytes', who: random(5) }
    return { do: choice === 7 ? 'subscribe' : 'unsubscribe', who: random(5), topic: topic() }
  })
  return {
    steps,
    push: Array.from({ length: Math.max(0, random(6) - 3) }, () => `own ${count()}`),
    stop: random(12) === 0
  }
}

function buildChunk (random: Random, room: string, long: boolean): Buffer[] {
  let number = 0
  return Array.from({ length: 1 + random(5) }, () =>
    random(3) === 0
      ? frame(9)
      : text(JSON.stringify(buildScript(random, room, long, () => number++)))
  )
}

const shorten = (lines: string[]): string[] =>
  lines.map((line) => (line.length > 40 ? `${line.slice(0, 20)}… ${line.length}` : line))

void t.test('random broadcasts arrive in call order', async (t) => {
  const server = await startRooms(t)
  const counts = { trials: 0, frames: 0, closed: 0 }
  for (let n = Number(ONLY ?? 0); n < (ONLY === undefined ? TRIALS : Number(ONLY) + 1); n++) {
    const random = randomFrom(FUZZ_SEED * 17 + n)
    const [name, long] = [`room ${n}`, random(3) === 0]
    const room = new Room(() => server)
    server.rooms.set(name, room)
    const clients: RawClient[] = []
    for (let member = 0; member < 5; member++) {
      const kind = pick(
        random,
        long ? (member > 0 ? [...LONG_KINDS, 'narrow'] : LONG_KINDS) : Object.keys(KINDS)
      )
      const topics = TOPICS.filter(() => random(4) > 0).join('-')
      const client = await connectRaw(t, server.port)
      clients.push(client.write(handshake(
        `/${kind}/${encodeURIComponent(name)}?topics=${topics}`,
        kind === 'compressed'
          ? {
              'Sec-WebSocket-Extensions':
                'permessage-deflate; server_no_context_takeover; client_no_context_takeover'
            }
          : {}
      )))
      await client.until(() => client.frames().length === 1)
    }
    const [sender, member] = [clients[0] as RawClient, room.members[0] as Member]
    const closes = random(3) === 0
    sender.write(
      Buffer.concat([...buildChunk(random, name, long), ...(closes ? [closeFrame(1000)] : [])])
    )
    if (closes) {
      await sender.until(() => wire(sender).includes('close 1000'))
      room.close(member)
    }
    // Once this message is answered, the server has handled everything before it.
    const end = text(JSON.stringify({
      steps: TOPICS.map((topic) => ({
        do: 'broadcast',
        topic: `${name} ${topic}`,
        except: -1,
        text: `end of ${topic}`
      })),
      push: ['end']
    }))
    clients[1]?.write(end)
    await clients[1]?.until(() => wire(clients[1] as RawClient).includes('text end'))
    for (const [i, client] of clients.entries()) {
      const expected = room.members[i]?.expected ?? []
      await client.until(() => client.frames().length >= expected.length)
      counts.frames += expected.length
      counts.closed += expected.at(-1) === 'close 1000' ? 1 : 0
      if (JSON.stringify(wire(client)) !== JSON.stringify(expected)) {
        return t.strictSame(
          shorten(wire(client)),
          shorten(expected),
          `FUZZ_SEED=${FUZZ_SEED} FUZZ_TRIAL=${n}, member ${i}`
        )
      }
    }
    for (const client of clients) client.socket.destroy()
    server.rooms.delete(name)
    counts.trials++
  }
  t.ok(ONLY !== undefined || counts.frames > TRIALS * 10, `${FUZZ_SEED} ${JSON.stringify(counts)}`)
})

void t.test('broadcasts are held only during the callback that subscribed', async (t) => {
  let load = (): void => {}
  let price = 1
  const server = await startRoute(t, {
    init: (_args, ws) => {
      ws.subscribe('prices')
      return ws.push('ready')
    },
    handleIn: async ({ data }, _state, ws) => {
      if (data === 'load') ws.subscribe('prices')
      const loaded = price
      await new Promise<void>((resolve) => {
        load = resolve
        ws.send('loading')
      })
      return ws.push(`loaded ${loaded}`)
    }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.next(), 'ready')
  for (const [data, expected] of [
    ['load', ['loaded 1', 'price 2']],
    ['peek', ['price 3', 'loaded 2']]
  ] as const) {
    t.equal(await client.ask(data), 'loading')
    price++
    server.app.websock.broadcast('prices', `price ${price}`)
    load()
    for (const one of expected) t.equal(await client.next(), one, data)
  }
})

/** Connects a client, and broadcasts 25,000 bytes to it while its `init` is still running. */
async function overflowHeldBroadcasts (t: Teardown, slowPeer: 'close' | 'drop'): Promise<Client> {
  const snapshotLoaded = gate()
  const server = await startRoute(t, {
    init: async (_args, ws) => {
      ws.subscribe('all')
      await snapshotLoaded.opened
      return ws.push('snapshot')
    },
    handleIn: (_message, _state, ws) => ws.push(`dropped ${ws.droppedMessages}`)
  }, { maxBufferedBytes: 1024, slowPeer })
  const client = await connect(t, server.url('/'))
  for (let n = 0; n < 50; n++) server.app.websock.broadcast('all', 'x'.repeat(500))
  snapshotLoaded.open()
  return client
}

void t.test('held broadcasts above the limit and a burst close the connection', async (t) => {
  const client = await overflowHeldBroadcasts(t, 'close')
  t.equal(await client.next(), 'snapshot')
  t.equal((await client.closed).code, 1013)
})

void t.test("slowPeer: 'drop' drops held broadcasts above maxBufferedBytes", async (t) => {
  const client = await overflowHeldBroadcasts(t, 'drop')
  t.equal(await client.next(), 'snapshot')
  client.send('count')
  for (let n = 0; n < 3; n++) await client.next()
  t.equal(await client.next(), 'dropped 47')
})
