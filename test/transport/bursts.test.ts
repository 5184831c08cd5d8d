// A message without room is queued, whoever sends it, within limits that all connections share.
import type { Test } from 'tap'
import { createProcedure, topic, typed, type WebsockOptions } from '../../src/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../helpers/manual-link.ts'
import { text } from '../helpers/raw.ts'
import { startUntyped } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'

const MIB = 1024 * 1024
const SMALL_LIMITS = { maxBufferedBytes: 100_000, maxMailboxBytes: 100_000 }
const PHOTO = 'x'.repeat(100_000)
const VIDEO = 'x'.repeat(MIB)
const BY_USER: WebsockOptions = {
  maxConnectionsPerKey: { max: 100, key: ({ headers }) => String(headers.user) }
}

interface Member {
  readonly client: ManualClient
  readonly ws: any
  call?: any
  code?: number
}

/** Starts a room, whose `enter` connects a member that has joined and then stopped reading. */
async function startRoom (t: Test, websock: WebsockOptions, snapshot?: Promise<void>) {
  const members = new Map<unknown, Member>()
  let latest: unknown
  const join = createProcedure().join({
    message: typed(),
    async handler (_input, call) {
      members.get(call.ws)!.call = call
      await call.subscribe('joined')
      await snapshot
    }
  })
  const { app } = await startUntyped(t, {
    schema: { websocket: { send: typed(), receive: typed() } },
    websocketHandler: {
      init (_args, ws) {
        latest = ws
        ws.subscribe('room')
      },
      procedures: { join },
      async handleIn (_message, _state, ws) {
        ws.subscribe('loading')
        await snapshot
      },
      terminate ({ code }, _state, ws) { members.get(ws)!.code = code }
    }
  }, { websock })

  async function enter (user = '', first = '{"$call":"join","kind":"join","ref":1}') {
    const client = await connectManually(t, app, { user })
    const member: Member = { client, ws: latest }
    members.set(latest, member)
    await client.send(text(first))
    client.stopReading()
    return member
  }
  const reserved = (): number => app.websock.stats().reserveBytes.bursts
  return { websock: app.websock as any, enter, reserved }
}

/** Calls `send` with numbered messages, one in each turn. */
async function sendEach (count: number, body: string, send: (message: string) => unknown) {
  for (let index = 0; index < count; index++) {
    send(`#${index} ${body}`)
    await turns()
  }
}

/** Reads everything, and returns the numbers of the messages. */
async function readNumbers ({ client }: Member): Promise<number[]> {
  await client.read()
  return client.frames().flatMap(({ payload }) => {
    const [, number] = /#(\d+) /.exec(payload.toString('latin1', 0, 100)) ?? []
    return number === undefined ? [] : [Number(number)]
  })
}

const upTo = (count: number): number[] => [...Array(count).keys()]

const SENDERS: Record<string, (websock: any, member: Member, message: string) => unknown> = {
  'ws.send': (_websock, { ws }, message) => ws.send(message),
  'a broadcast': (websock, _member, message) => websock.broadcast('room', message),
  'call.send': (_websock, { call }, message) => call.send(message),
  'a broadcast to a join': (websock, _member, message) => websock.broadcast('joined', message)
}

for (const slowPeer of ['close', 'wait'] as const) {
  for (const [name, send] of Object.entries(SENDERS)) {
    test(`${slowPeer}: the burst of ${name} arrives whole, again and again`, async (t, clock) => {
      const { websock, enter, reserved } = await startRoom(t, { ...SMALL_LIMITS, slowPeer })
      const member = await enter()
      for (const round of [1, 2]) {
        member.client.stopReading()
        await sendEach(18, PHOTO, (message) => send(websock, member, message))
        t.ok(reserved() > 16 * PHOTO.length)
        t.strictSame(await readNumbers(member), Array(round).fill(upTo(18)).flat())
        t.equal(reserved(), 0)
        await clock.advance(16_000)
      }
      t.equal(member.code, undefined)
    })

    test(`${slowPeer}: ${name} above the burst closes, and nothing follows the loss`, async (t) => {
      const { websock, enter, reserved } = await startRoom(t, { ...SMALL_LIMITS, slowPeer })
      const member = await enter()
      await sendEach(20, PHOTO, (message) => send(websock, member, message))
      t.equal(member.code, 1013)
      t.strictSame(await readNumbers(member), upTo(18))
      t.equal(reserved(), 0)
    })
  }
}

for (const options of [{ slowPeer: 'drop' }, { slowPeer: 'wait', infoOverflow: 'drop' }] as const) {
  test(`there is no burst with ${JSON.stringify(options)}`, async (t) => {
    const { enter, reserved } = await startRoom(t, { ...SMALL_LIMITS, ...options })
    const member = await enter()
    await sendEach(5, PHOTO, (message) => member.call.send(message))
    t.equal(reserved(), 0)
    t.equal(member.ws.droppedMessages, options.slowPeer === 'drop' ? 4 : 3)
  })
}

for (const [ms, isAccepted] of [[14_999, true], [15_000, false]] as const) {
  test(`a burst ${isAccepted ? 'grows' : 'hardly grows'} after ${ms} ms`, async (t, clock) => {
    const { enter } = await startRoom(t, SMALL_LIMITS)
    const { client, ws } = await enter()
    await sendEach(5, PHOTO, (message) => ws.send(message))
    await client.read(1)
    await clock.advance(ms)
    t.strictSame([ws.send(PHOTO), ws.send('more')], [true, isAccepted])
  })
}

test('small messages have room while a large one takes longer than 15 s', async (t, clock) => {
  const { enter } = await startRoom(t, SMALL_LIMITS)
  const member = await enter()
  await sendEach(2, VIDEO, (message) => member.call.send(message))
  for (let tick = 2; tick < 12; tick++) {
    await member.client.read(1)
    await clock.advance(5_000)
    t.equal(member.ws.send(`#${tick} tick`), true)
  }
  t.strictSame(await readNumbers(member), upTo(12))
})

test('small messages have room behind a burst that takes longer than 15 s', async (t, clock) => {
  const { enter } = await startRoom(t, SMALL_LIMITS)
  const member = await enter()
  await sendEach(18, PHOTO, (message) => member.ws.send(message))
  member.client.readSlowly()
  await clock.advance(20_000)
  t.equal(member.ws.send('#18 nice photos'), true)
  t.strictSame(await readNumbers(member), upTo(19))
})

test('a client that reads nothing of a burst is closed after 15 s', async (t, clock) => {
  const { enter, reserved } = await startRoom(t, SMALL_LIMITS)
  const member = await enter()
  await sendEach(10, PHOTO, (message) => member.ws.send(message))
  t.equal(await clock.runUntil(() => member.code === 1013), 15_000)
  t.equal(reserved(), 0)
})

test('a large broadcast counts once for all members', async (t) => {
  const { websock, enter, reserved } = await startRoom(t, {})
  const members = []
  for (let count = 0; count < 20; count++) members.push(await enter())
  await sendEach(12, VIDEO, (message) => websock.broadcast('room', message))
  t.equal(Math.floor(reserved() / MIB), 10)
  t.strictSame(members.filter(({ code }) => code !== undefined), [])
})

/** Fills the reserve with the bursts of one user's connections, 3 MiB each. */
async function fillReserve (enter: (user: string) => Promise<Member>): Promise<Member[]> {
  const members = []
  for (let count = 0; count < 21; count++) {
    const member = await enter('greedy')
    for (let index = 0; index < 5; index++) {
      member.ws.send(VIDEO)
      await turns()
    }
    members.push(member)
  }
  return members
}

test('a user who fills the reserve loses connections, and costs no other a burst', async (t) => {
  const { enter, reserved } = await startRoom(t, BY_USER)
  const greedy = await fillReserve(enter)
  // Not even reading faster helps.
  for (const { client } of greedy) await client.read(1)
  const member = await enter('other')
  await sendEach(12, VIDEO, (message) => {
    member.ws.send(message)
    t.ok(reserved() <= 64 * MIB)
  })
  t.strictSame(await readNumbers(member), upTo(12))
  t.equal(member.code, undefined)
  t.equal(greedy.filter(({ code }) => code === 1013).length, 6)
})

test('among the connections of one address, the slowest give way', async (t, clock) => {
  const { enter } = await startRoom(t, {})
  const reader = await enter()
  await sendEach(8, VIDEO, (message) => reader.ws.send(message))
  const [stalled] = await fillReserve(async (user) => {
    await reader.client.read(1)
    await clock.advance(500)
    return await enter(user)
  })
  t.equal(stalled?.code, 1013)
  t.strictSame(await readNumbers(reader), upTo(8))
})

test('closed connections count towards the reserve, and give way too', async (t) => {
  const { enter, reserved } = await startRoom(t, BY_USER)
  const greedy = await fillReserve(enter)
  for (const { ws } of greedy) ws.close()
  await turns()
  t.equal(Math.floor(reserved() / MIB), 63)
  const member = await enter('other')
  await sendEach(4, VIDEO, (message) => member.ws.send(message))
  t.strictSame(await readNumbers(member), upTo(4))
  t.equal(greedy.filter(({ client }) => client.isDestroyed).length, 3)
})

test('a callback that fails after ws.append returns its burst to the reserve', async (t) => {
  const loaded = gate()
  const history = topic('history', { keep: { messages: 1, ms: 60_000 } })
  const { app, client } = await startManual(t, SMALL_LIMITS, {
    async handleIn (_message, _state, ws) {
      ws.subscribe('room')
      await ws.append(history, {}, { id: 1 })
      await loaded.opened
      throw new Error('no snapshot')
    }
  })
  await client.send(text('load'))
  for (let count = 0; count < 3; count++) app.websock.broadcast('room', PHOTO)
  t.not(app.websock.stats().reserveBytes.bursts, 0)
  loaded.open()
  await turns()
  client.reset()
  await turns()
  t.equal(app.websock.stats().reserveBytes.bursts, 0)
})

const SNAPSHOTS = [['a join', 'joined', undefined], ['a callback', 'loading', '"load"']] as const

for (const [name, topic, first] of SNAPSHOTS) {
  test(`a burst waits for the snapshot of ${name}`, async (t) => {
    const loaded = gate()
    const { websock, enter, reserved } = await startRoom(t, SMALL_LIMITS, loaded.opened)
    const member = await enter('', first)
    await sendEach(15, PHOTO, (message) => websock.broadcast(topic, message))
    t.ok(reserved() > 13 * PHOTO.length)
    loaded.open()
    await turns()
    t.strictSame(await readNumbers(member), upTo(15))
    t.equal(reserved(), 0)
  })

  test(`a disconnect frees the burst that waits for ${name}`, async (t) => {
    const loaded = gate()
    const { websock, enter, reserved } = await startRoom(t, SMALL_LIMITS, loaded.opened)
    const { client } = await enter('', first)
    await sendEach(5, PHOTO, (message) => websock.broadcast(topic, message))
    client.reset()
    await turns()
    t.equal(reserved(), 0)
    loaded.open()
  })

  test(`the client learns that the burst which waits for ${name} was evicted`, async (t) => {
    const loaded = gate()
    const { websock, enter } = await startRoom(t, BY_USER, loaded.opened)
    const member = await enter('first', first)
    await sendEach(12, VIDEO, (message) => websock.broadcast(topic, message))
    for (let user = 0; user < 7; user++) {
      const { ws } = await enter(`${user}`, '{"$call":"unknown","kind":"query","ref":1}')
      await sendEach(10, VIDEO, (message) => ws.send(message))
    }
    loaded.open()
    await turns()
    const numbers = await readNumbers(member)
    if (first === undefined) t.match(member.client.text, /"statusCode":503/)
    else t.equal(member.code, 1013)
    t.strictSame(numbers, first === undefined ? [] : [0])
  })
}
