import { decode, encode } from '@msgpack/msgpack'
import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import type { BinaryCodec } from '../../../src/index.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { addUntyped, startServer, type Teardown } from '../../helpers/server.ts'

const msgpack: BinaryCodec = { opcode: 'binary', encode, decode }

const Seconds = z.codec(z.int(), z.date(), {
  decode: (seconds) => new Date(seconds * 1000),
  encode: (date) => date.getTime() / 1000
})
const AT = new Date(5000)

/** Connects to a MessagePack route that sends these messages. */
async function connectTo (t: Teardown, send: object, messages: object[]): Promise<Client> {
  const server = await startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    addUntyped(app, {
      '/': {
        websocketOptions: { codec: msgpack },
        schema: { websocket: { send } },
        websocketHandler: { init: (_args, ws) => ws.push(messages) }
      }
    })
  })
  return connect(t, server.url('/'))
}

const nextMessage = async (client: Client): Promise<unknown> =>
  decode(await client.next() as Buffer)

const Tick = z.object({ event: z.literal('tick'), at: Seconds })
const Said = z.object({
  event: z.literal('said'),
  room: z.string().default('lobby'),
  text: z.string().transform((text) => text.toUpperCase()),
  mood: z.enum(['calm']).catch('calm')
})
const UNIONS = {
  'a discriminated union': z.discriminatedUnion('event', [Tick, Said]),
  'a plain union': z.union([Tick, Said])
}

for (const [kind, send] of Object.entries(UNIONS)) {
  void t.test(`a codec in ${kind} keeps defaults and transforms of other members`, async (t) => {
    const client = await connectTo(t, send, [
      { event: 'tick', at: AT, secret: 1 },
      { event: 'said', text: 'hi', mood: 'unknown', secret: 1 }
    ])
    t.strictSame(await nextMessage(client), { event: 'tick', at: 5 })
    t.strictSame(
      await nextMessage(client), { event: 'said', room: 'lobby', text: 'HI', mood: 'calm' }
    )
  })
}

void t.test('a codec keeps those of the fields beside it, at any depth', async (t) => {
  const Entry = z.object({
    at: Seconds.optional(),
    tag: z.string().default('none'),
    note: z.string().optional(),
    get children () { return z.array(Entry).optional() }
  })
  const client = await connectTo(t, Entry, [{ children: [{ at: AT }] }])
  t.strictSame(await nextMessage(client), { tag: 'none', children: [{ at: 5, tag: 'none' }] })
})

void t.test('a refinement around a codec sees the decoded value', async (t) => {
  const send = z.object({ at: Seconds }).refine(({ at }) => at.getTime() > 0)
  t.strictSame(await nextMessage(await connectTo(t, send, [{ at: AT }])), { at: 5 })
  const rejected = await connectTo(t, send, [{ at: new Date(0) }])
  t.equal((await rejected.closed).code, 1011)
})

void t.test('a member without a codec is still validated', async (t) => {
  const client = await connectTo(t, UNIONS['a discriminated union'], [{ event: 'said', text: 1 }])
  t.equal((await client.closed).code, 1011)
})
