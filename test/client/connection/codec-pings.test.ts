// A request must not fail because of a ping, whatever the codec of its route.
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { connect as connectRaw } from '../../helpers/client.ts'
import { connect } from '../../helpers/client/connect.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'

const PING = '\x80'
const text = { opcode: 'text', encode: JSON.stringify }
const receive = { type: 'object', properties: { ref: { type: 'string' } }, required: ['ref'] }

const CODECS = {
  'throws for it': { ...text, decode: JSON.parse },
  'decodes it to a value that the schema rejects': {
    ...text, decode: (data: string) => data.startsWith('{') ? JSON.parse(data) : null
  },
  'has decodeAll': {
    ...text, decodeAll: (data: string) => data.split('\n').map((line) => JSON.parse(line))
  },
  'has a decodeAll whose value the schema rejects': {
    ...text, decodeAll: (data: string) => [data.startsWith('{') ? JSON.parse(data) : null]
  }
}

/** Without receipts, a client pings as soon as it is connected. */
function requestAfterPing (t: Teardown, url: string): Promise<unknown> {
  return connect(t, url, { ping: true, handover: false }).request({ event: 'buy', ref: 'a' })
}

for (const [behaviour, codec] of Object.entries(CODECS)) {
  void t.test(`a route answers the ping if its text codec ${behaviour}`, async (t) => {
    const server = await startUntyped(t, {
      schema: { websocket: { receive, send: typed() } },
      websocketOptions: { codec },
      websocketHandler: { handleIn: ({ ref }: any, _state: unknown, ws: any) => ws.push({ ref }) }
    } as never)
    t.strictSame(await requestAfterPing(t, server.url('/')), { ref: 'a' })

    const raw = await connectRaw(t, server.url('/'))
    raw.send(PING)
    t.equal(await raw.next(), PING)
  })
}

void t.test('a route with a JSON codec and no receive schema answers the ping', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions: { codec: CODECS['throws for it'] },
    websocketHandler: {
      handleIn: ({ data }: any, _state: unknown, ws: any) => ws.push(JSON.parse(data))
    }
  } as never)
  t.strictSame(await requestAfterPing(t, server.url('/')), { event: 'buy', ref: 'a' })
})

void t.test('the ping stays a message for a text codec that accepts it', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive, send: typed() } },
    websocketOptions: { codec: { ...text, decode: (ref: string) => ({ ref }) } },
    websocketHandler: { handleIn: (message: unknown, _state: unknown, ws: any) => ws.push(message) }
  } as never)
  const raw = await connectRaw(t, server.url('/'))
  raw.send(PING)
  t.equal(await raw.next(), JSON.stringify({ ref: PING }))
})
