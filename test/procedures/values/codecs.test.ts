import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { topic, typed, type BinaryCodec } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { brief, procedure, start, statusError } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'

const messagePack: BinaryCodec = {
  opcode: 'binary', encode: (message) => encode(message), decode: (data) => decode(data)
}

const decline = procedure.mutation({ handler () { throw statusError(409, { code: 'SOLD_OUT' }) } })

/** Returns a function that calls a procedure in MessagePack, and resolves with the reply. */
async function startMessagePack (t: Teardown, procedures: object) {
  const { peer } = await start(t, procedures, { options: { codec: messagePack } })
  return async ($call: string): Promise<any> =>
    decode(await peer.client.ask(encode({ $call, ref: 1 })) as Buffer)
}

void t.test('MessagePack: a result is stripped by its schema and keeps its bytes', async (t) => {
  const ask = await startMessagePack(t, {
    load: procedure.query({
      output: { type: 'object', properties: { data: {} } },
      handler: () => ({ data: Buffer.of(1), cost: 'secret' })
    })
  })
  t.strictSame(await ask('load'), { $reply: 1, result: { data: Buffer.of(1) } })
})

void t.test('MessagePack: encodes the errors of failed and invalid calls', async (t) => {
  const ask = await startMessagePack(t, { decline })
  t.strictSame(await ask('decline'), {
    $reply: 1, error: { statusCode: 409, code: 'SOLD_OUT', message: 'rejected' }
  })
  t.equal(brief(await ask('unknown')), '1 400')
})

void t.test('decodeAll: each call of a frame gets its own reply', async (t) => {
  const codec = {
    opcode: 'text' as const,
    encode: (message: unknown) => JSON.stringify(message),
    decodeAll: (text: string) => text.split('\n').map((line) => JSON.parse(line))
  }
  const { peer } = await start(t, { decline }, { options: { codec } })
  peer.send('{"$call":"decline","ref":1}\n{"$leave":9}\n{"$call":"state","ref":2}')
  t.strictSame(await peer.rest(), ['1 409', '2 ok'])
})

void t.test('closes with 1011 if the codec cannot encode even an error', async (t) => {
  const codec = {
    opcode: 'text' as const,
    encode (): string { throw new Error('cannot encode') },
    decode: JSON.parse
  }
  const { peer } = await start(t, {}, { options: { codec } })
  peer.call('state', 1)
  t.equal((await peer.client.closed).code, 1011)
})

void t.test('MessagePack: ws.follow adds no position on an engine without history', async (t) => {
  const news = topic<{ Message: object }>('news', { keep: { messages: 10, ms: 60_000 } })
  const follow = procedure.mutation({ async handler (_input, { ws }) { await ws.follow(news) } })
  const { peer, websock } = await start(t, { follow }, {
    websock: { engine: new MemoryNetwork().createEngine() },
    options: { codec: messagePack },
    schemas: { send: typed() }
  })
  await peer.client.ask(encode({ $call: 'follow', ref: 1 }))
  await websock.broadcast(news, { text: 'hi' })
  t.strictSame(decode(await peer.client.next() as Buffer), { text: 'hi' })
})
