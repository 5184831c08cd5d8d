import t, { type Test } from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { connect } from '../helpers/client.ts'
import {
  addUntyped, startServer, startUntyped, type App, type ServerOptions, type Teardown,
  type TestServer
} from '../helpers/server.ts'

const Say = Type.Object({ event: Type.Literal('say'), text: Type.String() })
const Leave = Type.Object({ event: Type.Literal('leave') })
const Move = Type.Object({
  event: Type.Union([Type.Literal('left'), Type.Literal('right')]), by: Type.Integer()
})
const Turn = Type.Object({
  event: Type.Enum(['flip', 'flop']), times: Type.Optional(Type.Integer())
})

const n = Type.Integer()
const echo = { handleIn: (message: unknown, _state: unknown, ws: any) => ws.push(message) }
const PREFIX = 'The client sent a message that does not match: '

/** A route at `/` that answers each message with `ok` or the text of its error. */
function startValidator (t: Teardown, receive: object, { prepare, fastify = {}, ...route }: {
  prepare?: (app: App) => void, fastify?: ServerOptions['fastify'], validatorCompiler?: unknown
} = {}): Promise<TestServer> {
  return startServer(t, (app) => {
    prepare?.(app)
    addUntyped(app, {
      '/': {
        ...route,
        schema: { websocket: { receive, send: Type.String() } },
        websocketHandler: {
          handleIn: (_message, _state, ws) => ws.push('ok'),
          handleInvalid: ({ error }, _state, ws) => ws.push(error.message.replace(PREFIX, ''))
        }
      }
    })
  }, { fastify })
}

type Verdicts = ReadonlyArray<readonly [message: unknown, verdict: string]>

/** Sends each message and compares the verdict: `ok`, an error message, or `no` for any error. */
async function checkVerdicts (t: Test, server: TestServer, verdicts: Verdicts, name = '') {
  const client = await connect(t, server.url('/'))
  for (const [message, verdict] of verdicts) {
    client.send(JSON.stringify(message))
    const answer = await client.nextJson()
    const found = verdict === 'no' && answer !== 'ok' ? 'no' : answer
    t.equal(found, verdict, `${name} ${JSON.stringify(message).slice(0, 100)}`)
  }
}

void t.test('a union may have `required` and `discriminator`, also in strict mode', async (t) => {
  const discriminator = { propertyName: 'event' }
  const union = { type: 'object', required: ['event'], discriminator, oneOf: [Say, Leave] }
  await checkVerdicts(t, await startValidator(t, union), [
    [{ event: 'leave' }, 'ok'],
    ...[{ event: 'dance' }, { text: 'a' }].map((one) =>
      [one, 'message/event must be one of say, leave'] as const)
  ])
  const more = { required: ['event', 'text'], oneOf: [Say, Leave] }
  await checkVerdicts(t, await startValidator(t, more), [
    [{ event: 'leave' }, "message must have required property 'text'"]
  ])
})

void t.test('the discriminator selects a callback of `on`, or else handleIn', async (t) => {
  const answer = (name: string) => (message: unknown, _state: unknown, ws: any) =>
    ws.push([[name, message]])
  const event = { say: answer('say'), flip: answer('flip'), flop: answer('flop') }
  const route = { schema: { websocket: { receive: Type.Union([Say, Leave, Turn]), send: {} } } }
  const server = await startServer(t, (app) => addUntyped(app, {
    '/rest': { ...route, websocketHandler: { on: { event }, handleIn: answer('rest') } },
    '/own': { ...route, websocketHandler: { on: { event: { ...event, leave: answer('own') } } } }
  }))
  for (const path of ['/rest', '/own']) {
    const client = await connect(t, server.url(path))
    for (const [name, message] of [
      [path.slice(1), { event: 'leave' }],
      ['say', { event: 'say', text: 'a' }],
      ['flip', { event: 'flip', times: 2 }],
      ['flop', { event: 'flop' }]
    ]) t.strictSame(await client.askJson(message), [name, message])
  }
})

void t.test('`on` may have several fields, and ignores names of Object.prototype', async (t) => {
  const answer = (name: string) => (_message: unknown, _state: unknown, ws: any) => ws.push(name)
  const any = Type.Optional(Type.Unknown())
  const server = await startUntyped(t, {
    schema: { websocket: { receive: Type.Object({ event: any, kind: any }) } },
    websocketHandler: {
      on: { event: { say: answer('event say') }, kind: { say: answer('kind say') } },
      handleIn: answer('rest')
    }
  })
  const client = await connect(t, server.url('/'))
  const others = [
    'constructor', 'toString', '__proto__', 'hasOwnProperty', '', 1, null, ['say'],
    { toString: 'say' }, true
  ].map((event) => [{ event }, 'rest'] as const)
  for (const [message, expected] of [
    [{ event: 'say', kind: 'say' }, 'event say'],
    [{ event: 'other', kind: 'say' }, 'kind say'],
    ...others
  ] as const) t.equal(await client.ask(message), expected, JSON.stringify(message))
})

void t.test('the error of a discriminated union names the selected member only', async (t) => {
  const union = Type.Union([Say, Leave, Turn])
  const others = [
    { event: 'constructor' }, { event: '__proto__' }, { event: 'toString' }, { event: 1 },
    { event: ['say'] }, {}, [], null, 'say', 1
  ].map((message) => [message, 'message/event must be one of say, leave, flip, flop'] as const)
  for (const receive of [
    union, { oneOf: [Say, Leave, Turn] }, { ...union, title: 'All', type: 'object' }
  ]) {
    await checkVerdicts(t, await startValidator(t, receive), [
      [{ event: 'say', text: 'a' }, 'ok'],
      [{ event: 'leave', text: 1 }, 'ok'],
      [{ event: 'flop' }, 'ok'],
      [{ event: 'say' }, "message must have required property 'text'"],
      [{ event: 'say', text: 1 }, 'message/text must be string'],
      [{ event: 'flip', times: '1' }, 'message/times must be integer'],
      ...others
    ])
  }
})

const { Object: Obj, Literal: Lit, Tuple, Union, String: Text, Integer } = Type
const Payload = Obj({ id: Text() })
const is = (type: string, path = '') => `message${path} must be ${type}`

/** Unions whose discriminator is not a string in a top-level field. */
const BY_LITERAL: ReadonlyArray<readonly [receive: object, verdicts: Verdicts]> = [
  [Union([0, -1, 6].map((op) => Obj({ op: Lit(op), d: op === 6 ? Payload : Text() }))), [
    [{ op: 0, d: '' }, 'ok'],
    [{ op: -1, d: 1 }, is('string', '/d')],
    [{ op: 6, d: { id: 5 } }, is('string', '/d/id')],
    [{ op: 7 }, is('one of 0, -1, 6', '/op')],
    [{ op: '6', d: { id: '' } }, is('number', '/op')]
  ]],
  [Union([Obj({ ok: Lit(true), id: Integer() }), Obj({ ok: Lit(false), why: Text() })]), [
    [{ ok: true, id: '' }, is('integer', '/id')], [{ ok: false, why: 1 }, is('string', '/why')]
  ]],
  // The calls, results and errors of OCPP.
  [Union([
    Tuple([Lit(2), Text(), Lit('Boot'), Payload]), Tuple([Lit(2), Text(), Lit('Beat'), Obj({})]),
    Tuple([Lit(2), Text(), Union([Lit('Stop'), Lit('Start')]), Obj({ at: Integer() })]),
    Tuple([Lit(3), Text(), Payload]), Tuple([Lit(4), Text(), Text()])
  ]), [
    [[2, 'a', 'Beat', {}], 'ok'],
    [[2, 'a', 'Boot', { id: 1 }], is('string', '/3/id')],
    [[2, 'a', 'Start', { at: '' }], is('integer', '/3/at')],
    [[2, 'a', 'Boat', {}], is('one of Boot, Beat, Stop, Start', '/2')],
    [[3, 'a', { id: 1 }], is('string', '/2/id')],
    [[4, 'a', 5], is('string', '/2')],
    [[4], 'message must NOT have fewer than 3 items'],
    [[], is('one of 2, 3, 4', '/0')], [{ 0: 4 }, is('array')], [null, is('one of 2, 3, 4', '/0')]
  ]],
  // The requests of OBS: the discriminator is nested.
  [Union([
    Obj({ op: Lit(1), d: Payload }), Obj({ op: Lit(6), d: Obj({ type: Lit('A'), id: Text() }) }),
    Union([Obj({ op: Lit(6), d: Obj({ type: Lit('B'), n: Integer() }) }), Obj({ op: Lit(8) })])
  ]), [
    [{ op: 6, d: { type: 'B', n: '' } }, is('integer', '/d/n')],
    [{ op: 6, d: { type: 'C' } }, is('one of A, B', '/d/type')],
    [{ op: 6 }, is('one of A, B', '/d/type')], [{ op: 8 }, 'ok']
  ]],
  [Union([Tuple([Tuple([Lit(1), Text()])]), Tuple([Tuple([Lit(2), Integer()])])]), [
    [[[1, 1]], is('string', '/0/1')], [[[2, 'x']], is('integer', '/0/1')], [[[2, 1]], 'ok']
  ]],
  // The first item may be missing, so it is not a discriminator.
  [{ anyOf: [1, 2].map((only) => ({ type: 'array', items: [{ const: only }] })) }, [[[], 'ok']]]
]

void t.test('a discriminator may be a number, boolean, item or nested field', async (t) => {
  for (const [receive, verdicts] of BY_LITERAL) {
    await checkVerdicts(t, await startValidator(t, receive), verdicts)
  }
})

void t.test('parts of a union keep the symbols that TypeBox relies on', async (t) => {
  const kind = Symbol('kind')
  const object = (properties: object): object =>
    ({ [kind]: 'Object', type: 'object', required: Object.keys(properties), properties })
  const same = [{ a: Integer() }, { b: Integer() }].map((d) => object({ op: Lit(6), d: object(d) }))
  const tree = object({ op: Lit(2), kids: Type.Array({ $ref: 'tree' } as never) })
  const seen: object[] = []
  for (const anyOf of [[object({ op: Lit(1) }), ...same], [object({ op: Lit(1) }), tree]]) {
    await startValidator(t, { [kind]: 'Union', $id: 'tree', anyOf }, {
      validatorCompiler: ({ schema }: { schema: object }) => {
        seen.push(schema)
        return () => true
      }
    })
  }
  const unions = seen.filter((schema) => 'anyOf' in schema)
  t.strictSame(unions.map((schema) => kind in schema), [true, true])
  t.strictSame(unions.map((schema) => '$id' in schema), [false, true])
})

void t.test('only the selected member of a discriminated union is tried', async (t) => {
  const tried: string[] = []
  const members = Array.from({ length: 50 }, (_, i) =>
    Type.Object({ event: Type.Literal(`e${i}`) }, { title: `E${i}` }))
  const server = await startValidator(t, Type.Union(members), {
    validatorCompiler: ({ schema }: { schema: { title?: string } }) => () => {
      tried.push(schema.title ?? 'the whole')
      return true
    }
  })
  // The library calls validators at start, to find out whether they coerce.
  tried.length = 0
  await checkVerdicts(t, server, [[{ event: 'e7' }, 'ok'], [{ event: 'e49' }, 'ok']])
  t.strictSame(tried, ['E7', 'E49'])
})

const UNIONS: Readonly<Record<string, readonly [receive: object, verdicts: Verdicts]>> = {
  'no field in common': [
    Type.Union([Type.Object({ a: Type.String() }), Type.Object({ b: Type.Integer() })]),
    [[{ a: 'a' }, 'ok'], [{ b: 1 }, 'ok'], [{ b: '1' }, 'no'], [{}, 'no']]
  ],
  'the same value twice': [
    Type.Union([Say, Type.Object({ event: Type.Literal('say'), n: Type.Integer() })]),
    [[{ event: 'say', text: 'a' }, 'ok'], [{ event: 'say', n: 1 }, 'ok'], [{ event: 'say' }, 'no']]
  ],
  'the field is optional': [
    Type.Union([Say, Type.Object({ event: Type.Optional(Type.Literal('x')), n: Type.Integer() })]),
    [[{ n: 1 }, 'ok'], [{ event: 'x', n: 1 }, 'ok'], [{ event: 'y', n: 1 }, 'no']]
  ],
  'a field with numbers': [
    { anyOf: [{ properties: { v: { const: 1 } } }, Type.Object({ v: Type.Literal(2), n })] },
    [[{ v: 1 }, 'ok'], [{ v: 2 }, 'no'], [{ v: 2, n: 1 }, 'ok']]
  ],
  'members that are no objects': [
    Type.Union([Type.String(), Type.Null(), Type.Array(Type.Integer())]),
    [['a', 'ok'], [null, 'ok'], [[1], 'ok'], [['1'], 'no'], [1, 'no']]
  ],
  nested: [
    Type.Union([Type.Union([Say, Leave]), Turn]),
    [
      [{ event: 'leave' }, 'ok'], [{ event: 'say' }, 'no'], [{ event: 'flip' }, 'ok'],
      [{ event: 'x' }, 'no']
    ]
  ],
  'a field with a union of literals': [
    Type.Union([Say, Move]),
    [
      [{ event: 'left', by: 1 }, 'ok'], [{ event: 'right', by: '1' }, 'no'],
      [{ event: 'up', by: 1 }, 'no'], [{ event: 'say', text: '' }, 'ok']
    ]
  ],
  'anyOf beside oneOf': [
    { anyOf: [Say, Leave], oneOf: [{ ...Leave, required: ['event', 'why'] }, Say] },
    [
      [{ event: 'say', text: 'a' }, 'ok'], [{ event: 'leave' }, 'no'],
      [{ event: 'leave', why: 1 }, 'ok']
    ]
  ],
  'required beside anyOf': [
    { anyOf: [Say, Leave], required: ['id'] },
    [[{ event: 'leave' }, 'no'], [{ event: 'leave', id: 1 }, 'ok']]
  ]
}

void t.test('any union accepts exactly what JSON Schema says it does', async (t) => {
  for (const [name, [receive, verdicts]] of Object.entries(UNIONS)) {
    await checkVerdicts(t, await startValidator(t, receive), verdicts, name)
  }
})

void t.test('schemas may refer to shared ones', async (t) => {
  const withRef = { ...Say, properties: { ...Say.properties, text: { $ref: 'text#' } } }
  const prepare = (app: App): void => {
    app.addSchema({ $id: 'text', type: 'string', minLength: 1 })
    app.addSchema({ $id: 'said', ...withRef })
    app.addSchema({ $id: 'left', ...Leave })
  }
  for (const receive of [
    { anyOf: [{ $ref: 'said#' }, { $ref: 'left#' }] },
    { anyOf: [withRef, Leave] },
    { $id: 'all', anyOf: [{ $ref: 'said#' }, Leave] }
  ]) {
    await checkVerdicts(t, await startValidator(t, receive, { prepare }), [
      [{ event: 'say', text: 'a' }, 'ok'], [{ event: 'leave' }, 'ok'],
      [{ event: 'say', text: '' }, 'no']
    ], JSON.stringify(receive).slice(0, 60))
  }
})

void t.test('a union may refer to itself', async (t) => {
  const leaf = { type: 'object', properties: { kind: { const: 'leaf' } }, required: ['kind'] }
  const node = {
    type: 'object',
    properties: { kind: { const: 'node' }, children: { type: 'array', items: { $ref: '#' } } },
    required: ['kind', 'children']
  }
  const [receive, send] = [{ $id: 'in', anyOf: [leaf, node] }, { $id: 'out', oneOf: [leaf, node] }]
  const shared = { receive: { $ref: 'shared#' }, send: { $ref: 'shared#' } }
  const server = await startServer(t, (app) => {
    app.addSchema({ $id: 'shared', anyOf: [leaf, node] })
    addUntyped(app, {
      '/own': { schema: { websocket: { receive, send } }, websocketHandler: echo },
      '/shared': { schema: { websocket: shared }, websocketHandler: echo }
    })
  })
  const tree = (kind: string): object =>
    ({ kind: 'node', children: [{ kind: 'leaf' }, { kind: 'node', children: [{ kind }] }] })
  for (const path of ['/own', '/shared']) {
    const client = await connect(t, server.url(path))
    t.strictSame(await client.askJson(tree('leaf')), tree('leaf'), path)
    client.send(tree('twig'))
    t.strictSame(await client.closed, { code: 1008, reason: 'message does not match' }, path)
  }
})
