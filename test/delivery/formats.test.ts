// Receipts with other codecs, with compression, and over long polling.
import { decode, encode } from '@msgpack/msgpack'
import type { Codec } from '../../src/client/index.ts'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import type { WebsockOptions } from '../../src/index.ts'
import { start, type Options } from '../helpers/client/sender.ts'
import { crash, INVALID } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, until } from '../helpers/until.ts'

const binary = { opcode: 'binary', decode, encode } as const
/** Fails for any frame that it has not encoded itself, such as a receipt. */
const base64 = {
  opcode: 'text',
  decode: (text: string) => JSON.parse(atob(text)),
  encode: (message: unknown) => btoa(JSON.stringify(message))
} as const
/** Sends an array as one frame with a line for each element. */
const lines = {
  opcode: 'text',
  decode: JSON.parse,
  decodeAll: (text: string) => text.split('\n').filter(Boolean).map((line) => JSON.parse(line)),
  encode: (message: unknown) => [message].flat().map((one) => JSON.stringify(one)).join('\n')
} as const satisfies Codec

const FORMATS: Record<string, { server: WebsockOptions, client?: Options, text?: string }> = {
  'a binary codec': { server: { codec: binary }, client: { codec: binary } },
  'a text codec': { server: { codec: base64 }, client: { codec: base64 } },
  'a batching codec': { server: { codec: lines }, client: { codec: lines } },
  'codecs by subprotocol': {
    server: { codec: { binary } }, client: { codec: { base64, binary } }
  },
  compression: { server: { compress: { threshold: 0 } }, text: 'x'.repeat(5000) },
  'long polling': { server: { longPolling: true }, client: { WebSocket: PollingWebSocket } },
  'a maxMessageBytes below the size of the token': { server: { maxMessageBytes: 20 } }
}

for (const [name, { server, client, text }] of Object.entries(FORMATS)) {
  test(`${name}: a failure, an invalid message, a deploy and a close`, async (t) => {
    const errors: unknown[] = []
    const save = gate()
    const { site, sender } = await start(t, {
      script: { 2: crash, 6: () => save.opened, 9: crash }, options: server
    }, { ...client, onError: (error) => errors.push(error) })
    const job = (n: number) => text === undefined ? n : { n, text }

    sender.send(job(1), job(2), job(3), { n: 4, text: [] }, job(5), job(6))
    await until(() => site.runs.flat().includes(6))
    await site.deploy()
    sender.send(job(7))
    save.open()
    await until(() => site.runs.flat().includes(7))
    sender.send(job(8), job(9), job(10))
    sender.close()

    const { runs, ...reports } = await sender.finish()
    t.strictSame(runs.flat(), [1, 2, 3, 5, 6, 7, 8, 9])
    t.strictSame(reports, {
      dropped: [10],
      lost: [[2, 'failed'], [4, 'invalid'], [9, 'failed']],
      ends: ['1011', '1008 message does not match', '1012']
    })
    t.strictSame(errors, [], 'no receipt reaches the codec')
  })
}

test('a tiny maxMessageBytes still applies to messages, to the byte', async (t) => {
  const { sender } = await start(t, { options: { maxMessageBytes: 20 } })
  sender.send({ n: 1, text: 'abc' }, { n: 2, text: 'abcd' }, 3)

  const { runs, dropped, lost } = await sender.finish()
  t.strictSame({ runs, dropped, lost }, { runs: [[1], [3]], dropped: [], lost: [[2, 'invalid']] })
})

test('reports a compressed message that inflates above maxMessageBytes', async (t) => {
  const { sender } = await start(t, { options: { compress: true, maxMessageBytes: 2000 } })
  t.equal(sender.socket.extensions, 'permessage-deflate')
  sender.send(1, { n: 2, text: 'x'.repeat(5000) }, 3)

  const { runs, dropped, lost } = await sender.finish()
  t.strictSame({ runs, dropped, lost }, { runs: [[1], [3]], dropped: [], lost: [[2, 'invalid']] })
})

for (const [reason, middle, first] of [
  ['failed', { n: 4 }, [1, 2, 3, 4]], ['invalid', { n: 4, text: INVALID }, [1, 2, 3]]
] as const) {
  test(`a batch is one unit, which is reported as ${reason} for one part`, async (t) => {
    const lost: unknown[] = []
    const { sender } = await start(t, { script: { 4: crash }, options: { codec: lines } }, {
      codec: lines, onLost: (...report) => lost.push(report)
    })
    const batch = [{ n: 3 }, middle, { n: 5 }]
    for (const jobs of [[{ n: 1 }, { n: 2 }], batch, [{ n: 6 }, { n: 7 }]]) sender.client.send(jobs)
    sender.send(8)

    const { runs, dropped } = await sender.finish()
    t.strictSame({ runs, dropped, lost }, {
      runs: [first, [6, 7, 8]], dropped: [], lost: [[batch, reason]]
    })
  })
}

test('a batch that a kick interrupts is unconfirmed, and not resent', async (t) => {
  const lost: unknown[] = []
  const { sender } = await start(t, {
    script: { 1: (ws) => { ws.ref.close(1012) } }, options: { codec: lines }
  }, { codec: lines, onLost: (...report) => lost.push(report) })
  sender.client.send([{ n: 1 }, { n: 2 }])
  sender.send(3)

  t.strictSame((await sender.finish()).runs, [[1], [3]])
  t.strictSame(lost, [[[{ n: 1 }, { n: 2 }], 'unconfirmed']])
})

test('a batch whose first part stops normally is not confirmed', async (t) => {
  const lost: unknown[] = []
  const { sender } = await start(t, {
    script: { 1: (ws) => ws.stop('restart') }, options: { codec: lines }
  }, { codec: lines, onLost: (...report) => lost.push(report) })
  sender.client.send([{ n: 1 }, { n: 2 }])
  sender.send(3)

  t.strictSame((await sender.finish()).runs, [[1], [3]])
  t.strictSame(lost, [[[{ n: 1 }, { n: 2 }], 'unconfirmed']])
})

test('an empty batch is not reported', async (t) => {
  const { sender } = await start(t, { options: { codec: lines } }, { codec: lines })
  sender.send(1)
  sender.client.send([])

  t.strictSame(await sender.finish(), { runs: [[1]], dropped: [], lost: [], ends: [] })
})
