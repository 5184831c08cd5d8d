/*
 * A reference has one target, whether a message is validated, copied or serialized.
 * `FUZZ_SEED` and `FUZZ_RUNS` select other and more schemas.
 */
import SerializerSelector from '@fastify/fast-json-stringify-compiler'
import { decode, encode } from '@msgpack/msgpack'
import { Ajv2020 } from 'ajv/dist/2020.js'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { connect } from '../../helpers/client.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { randomFrom, runs } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { addUntyped, startServer, startWithCompilers } from '../../helpers/server.ts'
import { LinkedSchemas } from '../differential/linked-schemas.ts'
import type { Schema } from '../differential/send-schemas.ts'

const { seed, numRuns } = runs(CAMPAIGN ? 600 : 20)

t.setTimeout(Math.max(300_000, numRuns * 2000))

const text = { type: 'string' }
const count = { type: 'number' }
const messagePack = { websocketOptions: { codec: { opcode: 'binary', encode, decode } } }

interface Setup {
  readonly shared?: readonly Schema[]
  readonly route?: object
}

/** Sends the message twice: a `count` that needs coercion leaves it to the serializer. */
function onBothPaths (message: object): object[] {
  return [{ ...message, count: 1 }, { ...message, count: '1' }]
}

async function sendAll (t: Test, send: object, messages: readonly object[], setup: Setup = {}) {
  const { url } = await startServer(t, (app) => {
    for (const schema of setup.shared ?? []) app.addSchema(schema)
    const websocketHandler = {
      handleIn (_frame: unknown, _state: unknown, ws: any): unknown {
        ws.send(messages)
        return ws.stop()
      }
    }
    addUntyped(app, { '/': { schema: { websocket: { send } }, websocketHandler, ...setup.route } })
  }, { level: 'silent' })
  const client = await connect(t, url('/'))
  client.send('go')
  await client.closed
  return client.received.map((frame) =>
    typeof frame === 'string' ? JSON.parse(frame) : decode(frame))
}

async function serveValidation (t: Test, input: object) {
  const { peer } = await start(t, { check: procedure.query({ input, handler: () => 'valid' }) })
  return async (value: object) => (await peer.ask('check', value)).result === 'valid'
}

function objectOf (properties: object, more: object = {}): Schema {
  return { type: 'object', properties, ...more }
}

function besideAnotherEvent (member: object): object {
  return { anyOf: [member, Type.Object({ event: Type.Literal('gone') })] }
}

const buildManager = () => objectOf({ name: text, manager: { $ref: '#' } }, { $id: 'manager' })
const buildProfile = (manager: object, more?: object) =>
  objectOf({ name: text, email: text, count, manager }, more)
const PROFILE = { manager: { name: 'bob', manager: { name: 'cy', email: 'cy@example.com' } } }
const STRIPPED = { count: 1, manager: { name: 'bob', manager: { name: 'cy' } } }

const ROUTES: Record<string, () => object> = {
  JSON: () => ({}),
  MessagePack: () => messagePack,
  "the route's serializer": () => ({ serializerCompiler: SerializerSelector()({}, {}) })
}

for (const [name, buildRoute] of Object.entries(ROUTES)) {
  void t.test(`${name}: \`#\` refers to the nearest schema with an $id`, async (t) => {
    const send = buildProfile(buildManager())
    const received = await sendAll(t, send, onBothPaths(PROFILE), { route: buildRoute() })
    t.strictSame(received, [STRIPPED, STRIPPED])
  })

  for (const keyword of ['$dynamicRef', '$recursiveRef']) {
    void t.test(`${name}: \`#\` refers to the same schema beside a ${keyword}`, async (t) => {
      const send = buildProfile(buildManager())
      send.properties.deputy = { [keyword]: '#' }
      const deputy = { name: 'dee' }
      const messages = onBothPaths({ ...PROFILE, deputy })
      const received = await sendAll(t, send, messages, { route: buildRoute() })
      t.strictSame(received, [{ ...STRIPPED, deputy }, { ...STRIPPED, deputy }])
    })
  }
}

void t.test('`#` refers to a nested $id if another member has a $dynamicRef', async (t) => {
  const eventOf = (name: string) => Type.Object({ event: Type.Literal(name) })
  const [profile, team] = [eventOf('profile'), eventOf('team')]
  Object.assign(profile.properties, buildProfile(buildManager()).properties)
  Object.assign(team.properties, { latest: { $dynamicRef: '#' } })
  const message = { event: 'team', latest: { event: 'team' } }
  const messages = [...onBothPaths({ ...PROFILE, event: 'profile' }), message]
  const expected = { ...STRIPPED, event: 'profile' }
  const send = { anyOf: [{ ...profile, $id: 'profile' }, team] }
  t.strictSame(await sendAll(t, send, messages), [expected, expected, message])
})

void t.test('`#` refers to a nested $id if two types have one $dynamicAnchor', async (t) => {
  const anchor = { $dynamicAnchor: 'person' }
  const manager = { ...buildManager(), ...anchor }
  const send = buildProfile({ anyOf: [manager, { type: 'null' }] }, anchor)
  send.properties.deputy = { $dynamicRef: '#person' }
  t.strictSame(await sendAll(t, send, onBothPaths(PROFILE)), [STRIPPED, STRIPPED])
})

void t.test("a $dynamicAnchor tightens a schema of the app's own validator", async (t) => {
  const ajv = new Ajv2020({ strict: false })
  ajv.addSchema(buildTree())
  const eventOf = (name: string) => Type.Object({ event: Type.Literal(name) })
  const action = Type.Union([eventOf('add'), eventOf('remove')])
  const receive = {
    $id: 'short-tree',
    $dynamicAnchor: 'node',
    $ref: 'tree',
    properties: { name: { type: 'string', maxLength: 3 }, action }
  }
  const server = await startWithCompilers(t, {
    validator: ({ schema }: any) => ajv.compile(schema)
  }, {
    schema: { websocket: { receive } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => ws.push('accepted'),
      handleInvalid: (_problem, _state, ws) => ws.push('rejected')
    }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ name: 'a', kids: [{ name: 'b' }] }), 'accepted')
  t.equal(await client.ask({ name: 'a', kids: [{ name: 'too long' }] }), 'rejected')
})

void t.test('a custom serializer can follow a $dynamicRef beside a nested `#`', async (t) => {
  function serializerCompiler ({ schema }: any) {
    const validate = new Ajv2020({ strict: false }).compile(schema)
    return (value: unknown) => JSON.stringify(validate(value) ? value : 'invalid')
  }
  const city = { $ref: '#/$defs/text' }
  const address = { $id: 'address', $defs: { text }, properties: { city } }
  const send = { type: 'object', required: ['tree'], properties: { tree: buildTree(), address } }
  const message = { tree: { name: 'a', kids: [{ name: 'b' }] }, address: { city: 'Oslo' } }
  t.strictSame(await sendAll(t, send, [message], { route: { serializerCompiler } }), [message])
})

function buildTree (): Schema {
  const kids = { type: 'array', items: { $dynamicRef: '#node' } }
  return { $id: 'tree', $dynamicAnchor: 'node', type: 'object', properties: { name: text, kids } }
}

void t.test('`#` refers to a schema with an $id inside a shared one', async (t) => {
  const shared = [{ $id: 'people', ...buildProfile({}), definitions: { manager: buildManager() } }]
  const send = buildProfile({ $ref: 'people#/definitions/manager' })
  t.strictSame(await sendAll(t, send, onBothPaths(PROFILE), { shared }), [STRIPPED, STRIPPED])
})

void t.test('one object with `#` refers to each of the types that use it', async (t) => {
  const reports = { type: 'array', items: { $ref: '#' } }
  const manager = objectOf({ name: text, reports }, { $id: 'manager' })
  const send = objectOf({ name: text, email: text, count, reports, manager })
  const team = { reports: [{ name: 'cy', email: 'cy@example.com' }] }
  const expected = { ...team, count: 1, manager: { reports: [{ name: 'cy' }] } }
  const received = await sendAll(t, send, onBothPaths({ ...team, manager: team }))
  t.strictSame(received, [expected, expected])
})

/** Uses one union with `#` in a profile, which needs an `email`, and in its manager. */
function buildProfileWithMentors (): Schema {
  const mentor = {
    anyOf: [
      Type.Object({ kind: Type.Literal('person'), person: { $ref: '#' } }),
      Type.Object({ kind: Type.Literal('nobody') })
    ]
  }
  const manager = objectOf({ name: text, mentor }, { $id: 'manager' })
  const properties = { name: text, email: text, count, mentor, manager }
  return objectOf(properties, { $id: 'profile', required: ['email'] })
}

const WITH_EMAIL = { mentor: { kind: 'person', person: { name: 'cy', email: 'cy@example.com' } } }
const WITHOUT_EMAIL = { mentor: { kind: 'person', person: { name: 'cy' } } }

void t.test('one union with `#` is sent as each of the types that use it', async (t) => {
  const messages = onBothPaths({ email: '', ...WITH_EMAIL, manager: WITH_EMAIL })
  const expected = { email: '', count: 1, ...WITH_EMAIL, manager: WITHOUT_EMAIL }
  t.strictSame(await sendAll(t, buildProfileWithMentors(), messages), [expected, expected])
})

void t.test('one union with `#` is validated as each of the types that use it', async (t) => {
  const isValid = await serveValidation(t, buildProfileWithMentors())
  t.equal(await isValid({ email: '', ...WITH_EMAIL, manager: WITHOUT_EMAIL }), true)
  t.equal(await isValid({ email: '', ...WITHOUT_EMAIL }), false)
})

void t.test('one pointer is the discriminator of each member that uses it', async (t) => {
  const event = { $ref: '#/definitions/event' }
  const buildMember = (name: string) => objectOf({ event, [name]: text }, {
    $id: name, required: ['event'], definitions: { event: { type: 'string', const: name } }
  })
  const gone = Type.Object({ event: Type.Literal('gone') })
  const buildUnion = () => ({ anyOf: [buildMember('say'), buildMember('nick'), gone] })
  const messages = [{ event: 'say', say: 'Hello' }, { event: 'nick', nick: 'ann' }]
  t.strictSame(await sendAll(t, buildUnion(), messages), messages)
  const isValid = await serveValidation(t, buildUnion())
  for (const message of messages) t.equal(await isValid(message), true)
  t.equal(await isValid({ event: 'nick', nick: 1 }), false)
})

void t.test('a pointer that its own type lacks is looked up in the outermost schema', async (t) => {
  const manager = buildManager()
  manager.properties.name = { $ref: '#/definitions/name' }
  const send = buildProfile(manager, { definitions: { name: text } })
  t.strictSame(await sendAll(t, send, onBothPaths(PROFILE)), [STRIPPED, STRIPPED])
})

void t.test('a pointer that a union lacks is looked up in its member', async (t) => {
  const send = besideAnotherEvent(Type.Object({
    event: Type.Literal('profile'),
    count,
    total: { $ref: '#/properties/count' },
    manager: buildManager()
  }))
  const received = await sendAll(t, send, [{ ...PROFILE, event: 'profile', count: 1, total: 2 }])
  t.strictSame(received, [{ ...STRIPPED, event: 'profile', total: 2 }])
})

void t.test('a member of a union sends a recursive type beside a nullable $ref', async (t) => {
  const next = Type.Union([Type.Ref('post'), Type.Null()])
  const send = besideAnotherEvent(Type.Object({
    event: Type.Literal('thread'),
    author: { $ref: 'user', nullable: true },
    first: Type.Cyclic({ post: Type.Object({ text: Type.String(), next }) }, 'post')
  }))
  const shared = [objectOf({ name: text }, { $id: 'user' })]
  const first = { text: 'Hello', next: { text: 'Bye', next: null } }
  const messages = [{ name: 'ann' }, null].map((author) => ({ event: 'thread', author, first }))
  t.strictSame(await sendAll(t, send, messages, { shared }), messages)
})

/** Returns each message that a REST route can send with this response schema, and its body. */
function serializeInRest (linked: LinkedSchemas, messages: readonly object[]) {
  const { schema, shared } = linked.build('absolute')
  const sharedById = Object.fromEntries(shared.map((each) => [each.$id, each]))
  const sendable: object[] = []
  const bodies: unknown[] = []
  try {
    const serialize = SerializerSelector()(sharedById, {})({ schema } as never)
    for (const message of messages) {
      bodies.push(JSON.parse(serialize(message)))
      sendable.push(message)
    }
  } catch {
    // Ajv has rejected a part of the schema, and may treat later messages differently.
  }
  return { sendable, bodies }
}

void t.test(`linked types are sent as in REST: seed ${seed}`, async (t) => {
  // Ajv warns of loose schemas when the serializer first validates with them.
  t.capture(console, 'warn')
  let compared = 0
  for (let run = 0; run < numRuns; run++) {
    const linked = new LinkedSchemas(randomFrom(seed + run))
    const messages = Array.from({ length: 4 }, () => onBothPaths(linked.value())).flat()
    const { sendable, bodies } = serializeInRest(linked, messages)
    if (sendable.length === 0) continue
    const { schema, shared } = linked.build('as generated')
    const send = run % 2 === 0 ? schema : besideAnotherEvent(schema)
    const schemas = JSON.stringify({ send, shared })
    await t.test(`run ${run}`, async (t) => {
      t.strictSame(await sendAll(t, send, sendable, { shared }), bodies, schemas)
    })
    compared++
  }
  t.ok(compared > numRuns / 3, `${compared} schemas were compared`)
})
