import { Type } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import type { BinaryCodec, Engine, PresenceDiff } from '../../../src/index.ts'
import { typed } from '../../../src/server/schemas/typed.ts'
import { connect } from '../../helpers/client.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'

const msgpack: BinaryCodec = { opcode: 'binary', encode, decode: (data) => decode(data) }

const Entry = Type.Object({
  key: Type.String(),
  meta: Type.Unknown(),
  address: Type.String(),
  first: Type.Optional(Type.Boolean()),
  last: Type.Optional(Type.Boolean())
})

const SEND_SCHEMAS = {
  'typed()': typed<unknown>(),
  'a schema that names them': Type.Object({ joins: Type.Array(Entry), leaves: Type.Array(Entry) }),
  'an open schema': Type.Object({ joins: Type.Unknown(), leaves: Type.Unknown() })
}

interface Setup {
  readonly send?: object
  readonly engine?: Engine
  readonly toMessage?: (diff: PresenceDiff) => unknown
}

/** Starts a server whose one client receives a message for each presence diff of `room`. */
async function start (t: Teardown, setup: Setup = {}) {
  const { send = typed<unknown>(), engine } = setup
  const { toMessage = ({ joins, leaves }) => ({ joins, leaves }) } = setup
  const { app: { websock }, url } = await startUntyped(t, {
    schema: { websocket: { send } },
    websocketOptions: { codec: msgpack },
    websocketHandler: {
      init: (_args, ws) => { ws.subscribe('room') },
      handlePresence: (diff: PresenceDiff, _state: unknown, ws: any) => ws.push(toMessage(diff))
    }
  }, engine === undefined ? {} : { websock: { engine } })
  const client = await connect(t, url('/'))
  await websock.subscriptionReady('room')
  const next = async (): Promise<any> => msgpack.decode(await client.next() as Buffer)
  return { websock, next }
}

for (const [name, send] of Object.entries(SEND_SCHEMAS)) {
  void t.test(`first and last reach a MessagePack client with ${name}`, async (t) => {
    const { websock, next } = await start(t, { send })
    websock.track('room', 'ann')
    const [ann] = websock.presence('room')
    t.strictSame(await next(), { joins: [{ ...ann, first: true }], leaves: [] })
    websock.untrack('room', 'ann')
    t.strictSame(await next(), { joins: [], leaves: [{ ...ann, last: true }] })
  })
}

void t.test('first and last are enumerable, so a copy of an entry has them', async (t) => {
  const copies: object[] = []
  const toMessage = ({ joins, leaves }: PresenceDiff): string => {
    for (const entry of [...joins, ...leaves]) copies.push({ ...entry })
    return 'changed'
  }
  const { websock, next } = await start(t, { toMessage })
  websock.track('room', 'ann')
  const [ann] = websock.presence('room')
  await next()
  websock.untrack('room', 'ann')
  await next()
  t.strictSame(Object.keys(ann ?? {}), ['key', 'meta', 'address'])
  t.strictSame(copies, [{ ...ann, first: true }, { ...ann, last: true }])
})

void t.test('a broadcast carries first, and no empty last, to another node', async (t) => {
  const network = new MemoryNetwork()
  const here = await start(t, { engine: network.createEngine() })
  const there = await start(t, { engine: network.createEngine() })
  here.websock.subscribe('lobby', {
    // The Date makes the message travel as tagged JSON.
    handlePresence: ({ joins }) => { here.websock.broadcast('room', { joins, at: new Date(0) }) }
  })
  here.websock.track('lobby', 'ann')
  const [ann] = here.websock.presence('lobby')
  for (const { next } of [here, there]) {
    t.strictSame(await next(), { joins: [{ ...ann, first: true }], at: new Date(0) })
  }
})
