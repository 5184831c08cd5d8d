/*
 * Runs generated schemas and values through a REST route and a WebSocket route of the same app,
 * and compares the results. `FUZZ_SEED` and `FUZZ_RUNS` select other and more schemas.
 */
import { isDeepStrictEqual } from 'node:util'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import type { BinaryCodec } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { randomFrom, runs } from '../helpers/random.ts'
import { addUntyped, startServer, type App, type TestServer } from '../helpers/server.ts'
import { LIBRARIES, type Library } from './differential/libraries.ts'
import { damage, generateShape, generateValue, type Shape } from './differential/shapes.ts'

const { seed, numRuns: SCHEMAS_PER_LIBRARY } = runs(8)
const VALUES_PER_SCHEMA = 8

const FORMATS = ['json', 'msgpack'] as const
type Format = (typeof FORMATS)[number]
const messagePack: BinaryCodec = { opcode: 'binary', encode, decode }

const REJECTED = '(rejected)'

/** Declares the routes for one schema. `/in` reports what the handler got, `/out` sends a value. */
function addRoutes (app: App, schema: object, library: Library): void {
  const restOptions = library.restOptions?.(app)
  app.post('/in', { schema: { body: schema }, ...restOptions }, ({ body }) => [body])
  app.post('/out', { schema: { response: { 200: schema } } }, ({ body }, reply) =>
    reply.serialize(body))
  for (const format of FORMATS) {
    const websocketOptions = format === 'json' ? {} : { codec: messagePack }
    addUntyped(app, {
      [`/in/${format}`]: {
        websocketOptions,
        schema: { websocket: { receive: schema } },
        websocketHandler: {
          handleIn: (message, _state, ws) => ws.push(JSON.stringify([message])),
          handleInvalid: (_problem, _state, ws) => ws.push('[]')
        }
      },
      [`/out/${format}`]: {
        websocketOptions,
        schema: { websocket: { send: schema } },
        websocketHandler: { handleIn: ({ data }, _state, ws) => ws.push([JSON.parse(data)]) }
      }
    })
  }
}

/** Asks the routes of one schema. Each method returns a value, or REJECTED. */
class Routes {
  readonly t: Test
  readonly server: TestServer
  readonly prefix: string
  readonly #clients = new Map<string, Client>()

  constructor (t: Test, server: TestServer, prefix: string) {
    this.t = t
    this.server = server
    this.prefix = prefix
  }

  async restBody (value: unknown): Promise<unknown> {
    const result = await this.#post('/in', value)
    return Array.isArray(result) ? result[0] : REJECTED
  }

  async restResponse (value: unknown): Promise<unknown> {
    return this.#post('/out', value)
  }

  async received (value: unknown, format: Format): Promise<unknown> {
    const client = await this.#connect(`/in/${format}`)
    client.send(format === 'json' ? JSON.stringify(value) : encode(value))
    const [message = REJECTED] = await client.nextJson<unknown[]>()
    return message
  }

  async sent (value: unknown, format: Format): Promise<unknown> {
    const client = await this.#connect(`/out/${format}`)
    client.send(JSON.stringify(value))
    const frame = await client.next().catch(() => undefined)
    if (frame !== undefined) return typeof frame === 'string' ? JSON.parse(frame) : decode(frame)
    // A message that cannot be sent closes the connection.
    this.#clients.delete(`/out/${format}`)
    return REJECTED
  }

  async #post (path: string, value: unknown): Promise<unknown> {
    const response = await this.server.app.inject({
      method: 'POST',
      url: this.prefix + path,
      headers: { 'content-type': 'application/json' },
      payload: JSON.stringify(value)
    })
    return response.statusCode === 200 ? response.json() : REJECTED
  }

  async #connect (path: string): Promise<Client> {
    const client = this.#clients.get(path) ??
      await connect(this.t, this.server.url(this.prefix + path))
    this.#clients.set(path, client)
    return client
  }
}

/** Returns a description of each way in which the WebSocket routes differ from the REST routes. */
async function compare (
  routes: Routes, library: string, shape: Shape, value: unknown
): Promise<string[]> {
  const differences: string[] = []
  const body = await routes.restBody(value)
  const response = await routes.restResponse(value)
  const shapeText = JSON.stringify(shape)
  const isJsonSchema = library !== 'zod' && library !== 'valibot'
  // Documented differences: discriminated unions are not validated when they are sent, `send` runs
  // the one-way transforms that zod's serializer rejects, and only objects are sent as `{}`.
  const maySkipValidation =
    isJsonSchema && body === REJECTED && shapeText.includes('"isDiscriminated":true')
  const mayTransform = library === 'zod' && shapeText.includes('"transform"')
  const losesContent = isDeepStrictEqual(response, {}) && value?.constructor !== Object
  for (const format of FORMATS) {
    const received = await routes.received(value, format)
    if (!isDeepStrictEqual(received, body)) {
      differences.push(JSON.stringify({ format, value, body, received }))
    }
    const sent = await routes.sent(value, format)
    const isAllowed = response === REJECTED
      ? maySkipValidation || mayTransform
      : sent === REJECTED && losesContent
    if (!isAllowed && !isDeepStrictEqual(sent, response)) {
      differences.push(JSON.stringify({ format, value, response, sent }))
    }
  }
  return differences
}

for (const [name, library] of Object.entries(LIBRARIES)) {
  void t.test(`a schema means the same in messages as in REST, with ${name}`, async (t) => {
    const random = randomFrom(seed)
    const shapes = Array.from({ length: SCHEMAS_PER_LIBRARY }, () => generateShape(random))
    const server = await startServer(t, (app) => {
      library.setUp?.(app)
      for (const [i, shape] of shapes.entries()) {
        void app.register(async (child: App) => {
          addRoutes(child, library.toSchema(shape, child) as object, library)
        }, { prefix: `/${i}` })
      }
    }, { level: 'silent', fastify: { pluginTimeout: 0 } })

    for (const [i, shape] of shapes.entries()) {
      const routes = new Routes(t, server, `/${i}`)
      const differences: string[] = []
      for (let n = 0; n < VALUES_PER_SCHEMA; n++) {
        const valid = generateValue(random, shape)
        const value = n % 2 === 0 ? valid : damage(random, valid)
        differences.push(...await compare(routes, name, shape, value))
      }
      t.strictSame(differences, [], `schema ${i} of seed ${seed}`, { shape: JSON.stringify(shape) })
    }
  })
}
