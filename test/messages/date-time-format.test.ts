// A shortcut accepts usual timestamps, so the verdicts are compared with those of an HTTP route.
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { addUntyped, startServer, type ServerOptions } from '../helpers/server.ts'

const Timestamp = { type: 'string', format: 'date-time' }

/** For each part of a timestamp: its usual spellings, and unusual or invalid ones. */
const PARTS = [
  [['2026', '2024', '0000'], ['1900', '2000', '026', '12026', '+002026', '٢٠٢٦', ' 2026']],
  [['-01-01', '-02-28', '-12-31'], ['-02-29', '-00-10', '-13-01', '-1-1', '/01/01', '0101']],
  [['T'], ['t', ' ', '\n', '', 'TT', '_']],
  [['00:00', '23:59', '19:30'], ['24:00', '23:60', '1:00', '0000', '29:00']],
  [[':00', ':59'], [':60', ':61', ':5', '']],
  [['', '.1', '.123', '.999999999'], ['.', ',1', '.9999999999', '.99999999999999999999']],
  [['Z', '+00:00', '-23:59'], ['', 'z', '+24:00', '+01:60', '+0100', '+01', 'Z\n', 'ZZ', '|01:00']]
] as const

/** Returns functions that tell whether a message, and a request body, may have a timestamp. */
async function startValidators (t: Test, schema: object, options?: ServerOptions) {
  const body = { type: 'object', properties: { at: schema } }
  const server = await startServer(t, (app) => {
    app.post('/http', { schema: { body } }, () => 'valid')
    addUntyped(app, {
      '/ws': {
        schema: { websocket: { receive: body } },
        websocketHandler: {
          handleIn: (_message, _state, ws) => ws.push('valid'),
          handleInvalid: (_problem, _state, ws) => ws.push('invalid')
        }
      }
    })
  }, options)
  const client = await connect(t, server.url('/ws'))
  return {
    async inMessage (at: string): Promise<boolean> {
      client.send(JSON.stringify({ at }))
      return await client.next() === 'valid'
    },
    async inBody (at: string): Promise<boolean> {
      const response = await server.app.inject({ method: 'POST', url: '/http', body: { at } })
      return response.body === 'valid'
    }
  }
}

function generateTimestamps (): Set<string> {
  const timestamps = new Set<string>()
  const twoDigits = (number: number): string => String(number).padStart(2, '0')
  for (let month = 0; month <= 13; month++) {
    for (let day = 0; day <= 32; day++) {
      timestamps.add(`2026-${twoDigits(month)}-${twoDigits(day)}T12:00:00.000Z`)
    }
  }
  const random = randomFrom(FUZZ_SEED)
  for (let count = 0; count < 1500; count++) {
    const parts = PARTS.map(([usual, unusual]) => pick<string>(random, random(6) ? usual : unusual))
    timestamps.add(parts.join(''))
  }
  return timestamps
}

void t.test('a message and a request body accept the same timestamps', async (t) => {
  const { inMessage, inBody } = await startValidators(t, Timestamp)
  const verdicts = []
  for (const at of generateTimestamps()) {
    verdicts.push({ at, inMessage: await inMessage(at), inBody: await inBody(at) })
  }
  t.strictSame(verdicts.filter(({ inMessage, inBody }) => inMessage !== inBody), [])
  t.ok(verdicts.filter(({ inBody }) => inBody).length > 500, 'many are valid')
  t.ok(verdicts.filter(({ inBody }) => !inBody).length > 500, 'many are invalid')
})

void t.test('formatMinimum compares timestamps', async (t) => {
  const { inMessage } =
    await startValidators(t, { ...Timestamp, formatMinimum: '2026-01-01T00:00:00Z' })
  t.equal(await inMessage('2026-01-01T00:30:00Z'), true)
  t.equal(await inMessage('2026-01-01T00:30:00+01:00'), false)
})

const IN_UTC = /Z$/
const restrict = (ajv: any): void => ajv.addFormat('date-time', IN_UTC)
const OWN_FORMATS = {
  formats: { customOptions: { formats: { 'date-time': IN_UTC } } },
  onCreate: { onCreate: restrict },
  // Fastify leaves out its own formats for a plugin of this name.
  plugins: { plugins: [function formatsPlugin (ajv: unknown) { restrict(ajv) }] }
}

for (const [name, ajv] of Object.entries(OWN_FORMATS)) {
  void t.test(`the app's own date-time in ${name} can reject a usual timestamp`, async (t) => {
    const { inMessage } = await startValidators(t, Timestamp, { fastify: { ajv } as never })
    t.equal(await inMessage('2026-01-01T00:30:00Z'), true)
    t.equal(await inMessage('2026-01-01T00:30:00+01:00'), false)
  })
}
