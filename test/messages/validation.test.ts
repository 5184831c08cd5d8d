import type { JsonSchemaToTsProvider } from '@fastify/type-provider-json-schema-to-ts'
import { Type } from '@fastify/type-provider-typebox'
import t from 'tap'
import { typed, type InvalidMessage } from '../../src/index.ts'
import { connect, connectAndSend, type Closed } from '../helpers/client.ts'
import {
  startRoute, startServer, startUntyped, type ServerOptions, type Teardown, type TestServer
} from '../helpers/server.ts'

const Say = Type.Object({ event: Type.Literal('say'), text: Type.String() })

/** A route at `/` that echoes each valid message as JSON. */
function startEcho (t: Teardown, receive: object, options?: ServerOptions): Promise<TestServer> {
  return startUntyped(t, {
    schema: { websocket: { receive } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(JSON.stringify(message)) }
  }, options)
}

/** Sends one frame on a new connection. Returns the answer, or the close code and reason. */
async function ask (t: Teardown, server: TestServer, frame: string | Uint8Array): Promise<unknown> {
  const client = await connectAndSend(t, server.url('/'), frame)
  return await Promise.race([client.next(), client.closed]).catch(async () => await client.closed)
}

const undecodable: Closed = { code: 1007, reason: 'message cannot be decoded' }
const mismatch: Closed = { code: 1008, reason: 'message does not match' }

void t.test('validates without coercing, stripping or filling in defaults', async (t) => {
  const s = Type.Optional(Type.String({ default: 'filled' }))
  const server = await startEcho(t, Type.Object({ n: Type.Integer(), s }))
  const more = '{"n":1,"more":{"a":[null]}}'
  for (const [frame, answer] of [
    ['{"n":1}', '{"n":1}'],
    [more, more],
    ['\ufeff{"n":1}', '{"n":1}'],
    ...['{"n":"1"}', '{"n":true}', '{"n":null}', '{"n":1,"s":2}', '[{"n":1}]', 'null', '"n"']
      .map((text) => [text, mismatch] as const),
    ...['', '{"n":1', '{"n":1}{"n":1}', Buffer.from('{"n":1}'), Buffer.alloc(0)]
      .map((data) => [data, undecodable] as const)
  ] as const) t.strictSame(await ask(t, server, frame), answer, `${typeof frame} ${frame}`)
  t.equal(server.logs.length, 0, 'an invalid message is not logged as a warning')
})

void t.test('a strict schema rejects unknown properties', async (t) => {
  const strict = Type.Object({ n: Type.Integer() }, { additionalProperties: false })
  t.strictSame(await ask(t, await startEcho(t, strict), '{"n":1,"more":2}'), mismatch)
})

void t.test('protects against prototype poisoning, as Fastify does', async (t) => {
  const proto = '{"a":{"__proto__":{"x":1}}}'
  const escaped = '{"a":{"\\u005f_proto__":{"x":1}}}'
  const constructor = '{"a":{"constructor":{"prototype":{"x":1}}}}'
  const harmless = '{"constructor":null,"a":{"constructor":{"name":"x"}}}'
  const clean = '{"a":{}}'
  for (const [fastify, answers] of [
    [{}, [
      [proto, undecodable], [escaped, undecodable], [constructor, undecodable], [harmless, harmless]
    ]],
    [{ onProtoPoisoning: 'remove' }, [
      [proto, clean], [escaped, clean], [constructor, undecodable]
    ]],
    [{ onConstructorPoisoning: 'remove' }, [[proto, undecodable], [constructor, clean]]],
    [{ onProtoPoisoning: 'ignore', onConstructorPoisoning: 'ignore' }, [
      [proto, proto], [constructor, constructor]
    ]]
  ] as const) {
    for (const schema of [Type.Object({}), typed<{ event: 'say', text: string }>()]) {
      const server = await startEcho(t, schema, { fastify })
      for (const [frame, answer] of answers) {
        t.strictSame(await ask(t, server, frame), answer, `${JSON.stringify(fastify)}: ${frame}`)
      }
    }
  }
})

void t.test('finds a poisoning key or an infinite number in every kind of container', async (t) => {
  const manyKeys = Array.from({ length: 200 }, (_, n) => `"k${n}":0`).join()
  const containers = [
    (value: string) => `{"a":"text","b":${value}}`,
    (value: string) => `{"7":0,"b":${value}}`,
    (value: string) => `{${manyKeys},"b":${value}}`,
    (value: string) => `{"a":[0.5,${value}]}`,
    (value: string) => `{"a":${'['.repeat(40)}${value}${']'.repeat(40)}}`
  ]
  const values = ['1e999'].concat(...['', '"7":0,', `${manyKeys},`].map((before) => [
    `{${before}"__proto__":{"x":1}}`,
    `{${before}"\\u0063onstructor":{"prototype":{"x":1}}}`
  ]))
  const server = await startEcho(t, typed())
  for (const contain of containers) {
    const harmless = contain('{"constructor":"__proto__"}')
    t.equal(await ask(t, server, `\ufeff${harmless}`), harmless)
    for (const value of values) t.strictSame(await ask(t, server, contain(value)), undecodable)
  }
})

/**
 * Counts how often a walk reads an inherited property of an object with the key `watched`. If that
 * property were an object, it would inherit itself, and the walk would never end.
 */
async function countInheritedReads (run: () => Promise<unknown>): Promise<number> {
  let reads = 0
  Reflect.defineProperty(Object.prototype, 'inherited', {
    configurable: true,
    enumerable: true,
    get (this: object) { if (Object.hasOwn(this, 'watched')) reads++ },
    set () {}
  })
  try {
    await run()
  } finally {
    Reflect.deleteProperty(Object.prototype, 'inherited')
  }
  return reads
}

void t.test('ignores what a message inherits from Object.prototype', async (t) => {
  const server = await startEcho(t, typed())
  const frame = '{"watched":1}'
  t.equal(await countInheritedReads(async () => t.equal(await ask(t, server, frame), frame)), 0)
})

void t.test('does not scan a message for keys that it lacks, or that are allowed', async (t) => {
  const ignoring = { onProtoPoisoning: 'ignore', onConstructorPoisoning: 'ignore' } as const
  for (const [fastify, frame] of [
    [{}, `{"watched":${'['.repeat(40)}${']'.repeat(40)}}`],
    [ignoring, '{"watched":1,"constructor":1}']
  ] as const) {
    const server = await startEcho(t, typed(), { fastify })
    t.equal(await countInheritedReads(async () => t.equal(await ask(t, server, frame), frame)), 0)
  }
})

void t.test('handleInvalid gets the reason, the frame and the decoded message', async (t) => {
  const problems: InvalidMessage[] = []
  const server = await startUntyped(t, {
    schema: { websocket: { receive: Say, send: {} } },
    websocketHandler: {
      init: (_args, ws) => ws.ok(0),
      handleInvalid: async (problem, before, ws) => {
        problems.push(problem)
        const answer = [problem.kind, before]
        return before === 2
          ? ws.stop(problem.error, [problem.code, 'enough'], [answer], 9)
          : ws.push([answer], before + 1)
      },
      handleIn: (message, before, ws) => ws.push([[message.text, before]])
    }
  })
  const client = await connect(t, server.url('/'))
  const frames = [
    Buffer.from([1, 2, 3]), '{"event":', '{"event":"say","text":"fine"}', '{"event":"say"}'
  ]
  for (const frame of frames) client.send(frame)
  t.strictSame(await client.closed, { code: 1008, reason: 'enough' })
  const answers = client.received.map((text) => JSON.parse(String(text)))
  t.strictSame(answers, [['opcode', 0], ['undecodable', 1], ['fine', 2], ['mismatch', 2]])
  const prefix = 'The client sent a'
  const seen = problems.map(({ kind, code, frame, message, error }) =>
    [kind, code, frame.data, message, error.message])
  t.strictSame(seen, [
    [
      'opcode', 1007, frames[0], undefined,
      `${prefix} binary message, but this route takes text messages`
    ],
    ['undecodable', 1007, frames[1], undefined, `${prefix} message that cannot be decoded`],
    [
      'mismatch', 1008, frames[3], { event: 'say' },
      `${prefix} message that does not match: message must have required property 'text'`
    ]
  ])
})

void t.test('a handleInvalid that returns nothing leaves the connection open', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: Say } },
    websocketHandler: {
      handleInvalid: ({ frame }) => { if (frame.data === '[') throw new Error('secret') },
      handleIn: (message, _state, ws) => ws.push(message.text)
    }
  })
  const client = await connectAndSend(t, server.url('/'), '{')
  t.equal(await client.ask({ event: 'say', text: 'still here' }), 'still here')
  client.send('[')
  t.strictSame(await client.closed, { code: 1011, reason: '' }, 'one that throws closes it')
})

const circular: Record<string, unknown> = {}
circular['loop'] = circular
const Count = Type.Object({ event: Type.Literal('count'), n: Type.Integer() })
const any = typed<unknown>()
const [A, B] = [Type.Object({ a: Type.String() }), Type.Object({ b: Type.String() })]

/** The `send` schema, the messages, and what is sent of them. */
const SENT: ReadonlyArray<readonly [send: object, messages: unknown[], sent: unknown[]]> = [
  [
    Type.Object({ a: Type.Integer(), b: Type.Object({ c: Type.Optional(Type.Boolean()) }) }),
    [{ a: 1, secret: 2, b: { c: true, secret: 3 } }], [{ a: 1, b: { c: true } }]
  ],
  [
    Type.Union([Say, Count]),
    [{ event: 'count', n: 1, secret: 2 }, { event: 'say', text: 'a', n: 2 }],
    [{ event: 'count', n: 1 }, { event: 'say', text: 'a' }]
  ],
  [Type.Union([A, B]), [{ b: 'b', secret: 2 }], [{ b: 'b' }]],
  [any, [{ kept: [1, null] }, 'text', null], [{ kept: [1, null] }, 'text', null]],
  [any, [{ nested: Buffer.of(1, 2) }], [{ nested: { type: 'Buffer', data: [1, 2] } }]],
  [any, [{}, new (class Own {})()], [{}, {}]]
]

const UNSENDABLE: ReadonlyArray<readonly [send: object, messages: unknown[]]> = [
  [Say, [{ event: 'say', text: 'first' }, { event: 'say' }]],
  [Type.Union([Say, Count]), [{ event: 'constructor' }]],
  [Type.Any(), [() => {}]],
  [Type.Any(), [undefined]],
  [any, [() => {}]],
  [any, [circular]],
  [Type.Any(), [Buffer.of(1, 2)]],
  ...[
    new Map([[1, 2]]), new Set([1]), Promise.resolve(1), new Error('text'), new Blob(['text']),
    new ArrayBuffer(1), Uint8Array.of(1), Buffer.of(1), Float32Array.of(1)
  ].flatMap((lost): Array<[object, unknown[]]> => [[any, [lost]], [Type.Object({}), [lost]]])
]

void t.test("a message is sent stripped, or closes with 1011 if it's unsendable", async (t) => {
  for (const [send, messages, sent] of [...SENT, ...UNSENDABLE]) {
    const reasons: unknown[] = []
    const server = await startUntyped(t, {
      schema: { websocket: { send } },
      websocketHandler: {
        init: (_args, ws) => ws.ok('before'),
        handleIn: ({ data }, _state, ws) => data === 'end' ? ws.stop() : ws.push(messages, 'after'),
        terminate: ({ error }, state) => { reasons.push(error?.code, state) }
      }
    })
    const client = await connectAndSend(t, server.url('/'), 'go', 'end')
    t.equal((await client.closed).code, sent === undefined ? 1011 : 1000)
    t.strictSame(client.received.map((text) => JSON.parse(String(text))), sent ?? [])
    await server.app.close()
    const unsendable = ['FST_WEBSOCK_UNSENDABLE', 'before']
    t.strictSame(reasons, sent === undefined ? unsendable : [undefined, 'after'])
  }
})

void t.test('without schemas frames are received and sent unchanged', async (t) => {
  const server = await startRoute(t, {
    handleIn: (message, _state, ws) => ws.push([message, message.data])
  }, { maxMessageBytes: 4 * 1024 * 1024 })
  const client = await connect(t, server.url('/'))
  for (const frame of [
    '', 'text', 'é'.repeat(1_500_000),
    Buffer.alloc(0), Buffer.from([0, 255, 128]), Buffer.alloc(3_000_000, 7)
  ]) {
    client.send(frame)
    for (const answer of [await client.next(), await client.next()]) {
      t.equal(typeof answer, typeof frame)
      t.ok(Buffer.from(answer as string).equals(Buffer.from(frame as string)), `${frame.length}`)
    }
  }
})

void t.test('a partial update stays partial only if its schema has no defaults', async (t) => {
  const relay = async (muted: { default?: boolean }) => {
    const Settings = Type.Object({ volume: Type.Number(), muted: Type.Boolean(muted) })
    const Update = Type.Partial(Settings)
    const server = await startUntyped(t, {
      schema: { websocket: { receive: Update, send: Update } },
      websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
    const client = await connect(t, server.url('/'))
    return client.askJson({ volume: 1 })
  }
  t.strictSame(await relay({}), { volume: 1 })
  t.strictSame(await relay({ default: false }), { volume: 1, muted: false })
})

void t.test('the json-schema-to-ts flag makes a defaulted property optional', async (t) => {
  type Provider = JsonSchemaToTsProvider<{
    ValidatorSchemaOptions: { keepDefaultedPropertiesOptional: true }
  }>
  const receive = {
    type: 'object', properties: { limit: { type: 'integer', default: 20 } }
  } as const
  const server = await startServer(t, (app) => {
    app.withTypeProvider<Provider>().get('/', {
      schema: { websocket: { receive } },
      websocketHandler: {
        handleIn (message, _state, ws) {
          // @ts-expect-error The property may be undefined.
          const limit: number = message.limit
          return ws.push(typeof limit)
        }
      }
    })
  })
  t.equal(await (await connect(t, server.url('/'))).ask({}), 'undefined')
})
