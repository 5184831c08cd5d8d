import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { Type } from 'typebox'
import { Value } from 'typebox/value'
import * as v from 'valibot'
import { z } from 'zod'
import { connectPeer, procedure } from '../helpers/procedures/server.ts'
import { startServer, type Teardown } from '../helpers/server.ts'

type Compiler = (route: { schema: any }) => (data: any) => unknown

interface Setup {
  readonly validator?: Compiler
  readonly serializer?: Compiler
  readonly schemas: object
}

const Box = Type.Object({ id: Type.String() })
const Zod = z.object({ id: z.string() })
const ZOD = { validator: validatorCompiler as Compiler, serializer: serializerCompiler as Compiler }

const checkBox: Compiler = ({ schema }) => (value) =>
  Value.Check(schema, value) ? { value } : { error: new Error('invalid') }
const knowsBoth: Compiler = (route) =>
  '~standard' in route.schema ? ZOD.validator(route) : checkBox(route)
const parseAndWrite: Compiler = ({ schema }) => (data) => JSON.stringify(schema.parse(data))
const catchesAll: Compiler = ({ schema }) => (data) => {
  try {
    return { value: schema.parse(data) }
  } catch (error) {
    return { error }
  }
}

/** Makes a compiler reject plain JSON Schemas. */
const onlyTypeBox = (compiler: Compiler): Compiler => (route) => (data) => {
  if (!('~kind' in route.schema)) throw new TypeError('Unknown type')
  return compiler(route)(data)
}

function startWith (t: Teardown, { validator, serializer, schemas }: Setup, kind = 'query') {
  return startServer(t, (app) => {
    if (validator !== undefined) app.setValidatorCompiler(validator as never)
    if (serializer !== undefined) app.setSerializerCompiler(serializer as never)
    const get = procedure[kind as 'query']({ ...schemas, handler: () => ({ id: 'a', hidden: 1 }) })
    app.get('/', { websocketHandler: { procedures: { notes: { get } } } } as never)
  })
}

const FOREIGN: Record<string, Setup & { part: string, kind?: string }> = {
  'a TypeBox input in a zod app': { ...ZOD, schemas: { input: Box }, part: 'input' },
  'a TypeBox output in a zod app': { ...ZOD, schemas: { output: Box }, part: 'output' },
  'a TypeBox error in a zod app': { ...ZOD, schemas: { errors: { A: Box } }, part: 'errors.A' },
  'a TypeBox input for a validator that catches its own crash': {
    validator: catchesAll, schemas: { input: Box }, part: 'input'
  },
  'a TypeBox input for a validator that skips what it does not know': {
    validator: (route) => '~standard' in route.schema ? ZOD.validator(route) : () => true,
    schemas: { input: Box },
    part: 'input'
  },
  'a TypeBox output for a zod serializer, although the validator knows both': {
    validator: knowsBoth, serializer: parseAndWrite, schemas: { output: Box }, part: 'output'
  },
  'a TypeBox message for a zod serializer, although the validator knows both': {
    validator: knowsBoth,
    serializer: parseAndWrite,
    schemas: { message: Box },
    part: 'message',
    kind: 'join'
  }
}

for (const [name, { part, kind, ...setup }] of Object.entries(FOREIGN)) {
  void t.test(`${name} stops the start`, async (t) => {
    await t.rejects(startWith(t, setup, kind), {
      code: 'FST_WEBSOCK_INVALID_SCHEMA', message: `\`procedures.notes.get.${part}\``
    })
  })
}

const WORKING: Record<string, Setup> = {
  TypeBox: { schemas: { input: Box, output: Box } },
  zod: { ...ZOD, schemas: { input: Zod, output: Zod } },
  'a zod input with the default compilers': { schemas: { input: Zod, output: Zod } },
  'a zod input for a TypeBox validator': {
    validator: checkBox, schemas: { input: Zod, output: Zod }
  },
  'a valibot input in a zod app': {
    ...ZOD, schemas: { input: v.object({ id: v.string() }), output: Zod }
  },
  'a zod output with the default compilers': { schemas: { input: Box, output: Zod } },
  'a validator that knows both': { validator: knowsBoth, schemas: { input: Zod, output: Box } },
  "such a validator beside zod's serializer, which rejects the schema when it compiles": {
    ...ZOD, validator: knowsBoth, schemas: { input: Zod, output: Box }
  },
  "a validator that knows only TypeBox's own schemas": {
    validator: onlyTypeBox(checkBox), schemas: { input: Box, output: Box }
  },
  'a serializer that validates, and knows only those': {
    serializer: onlyTypeBox(({ schema }) => (data) => {
      if (!Value.Check(schema, data)) throw new Error('invalid')
      return JSON.stringify(Value.Clean(schema, structuredClone(data)))
    }),
    schemas: { output: Box }
  },
  'a validator that treats null as an empty object': {
    validator: (route) => (data) => ZOD.validator(route)(data ?? {}),
    schemas: { input: Zod.partial(), output: Zod }
  },
  'a validator that rejects null for every schema': {
    validator: (route) => (data) => data !== null && ZOD.validator(route)(data),
    schemas: { input: Zod.nullable(), output: Zod }
  },
  'a schema that throws for null': {
    ...ZOD,
    schemas: { input: z.preprocess((data: any) => ({ id: data.id.trim() }), Zod), output: Zod }
  }
}

for (const [name, setup] of Object.entries(WORKING)) {
  void t.test(`an app with ${name} starts, and strips its results`, async (t) => {
    const peer = await connectPeer(t, await startWith(t, setup))
    t.strictSame((await peer.ask('notes.get', { id: 'a' })).result, { id: 'a' })
  })
}
