import { Type, TypeBoxValidatorCompiler, type TSchema } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import * as v from 'valibot'
import { z } from 'zod'
import type { App } from '../../helpers/server.ts'
import type { Fields, Shape } from './shapes.ts'

export interface Library {
  /** Sets the compilers of the app. */
  readonly setUp?: (app: App) => void
  readonly toSchema: (shape: Shape, app: App) => unknown
  /** Options for the REST route that validates the body. */
  readonly restOptions?: (app: App) => object
}

function mapFields<T> (fields: Fields, convert: (shape: Shape) => T): Record<string, T> {
  return Object.fromEntries(Object.entries(fields).map(([name, shape]) => [name, convert(shape)]))
}

const hasNoExtra = (value: unknown): boolean => !Object.hasOwn(Object(value), 'extra')

interface JsonSchemaDialect {
  /** Makes a schema available under its `$id`. */
  readonly define: (schema: { $id: string }) => void
  readonly refine: (schema: TSchema) => TSchema
}

let lastId = 0

function toJsonSchema (shape: Shape, dialect: JsonSchemaDialect, self = ''): TSchema {
  const convert = (inner: Shape): TSchema => toJsonSchema(inner, dialect, self)
  switch (shape.kind) {
    case 'string': case 'transform': return Type.String({ maxLength: 5 })
    case 'integer': case 'codec': return Type.Integer({ minimum: 0 })
    case 'boolean': return Type.Boolean()
    case 'literal': return Type.Literal(shape.value)
    case 'object': return Type.Object({
      ...mapFields(shape.required, convert),
      ...mapFields(shape.optional, (field) => Type.Optional(convert(field)))
    }, shape.isStrict ? { additionalProperties: false } : {})
    case 'array': return Type.Array(convert(shape.of))
    case 'record': return Type.Record(Type.String(), convert(shape.of))
    case 'nullable': {
      const members = shape.of.kind === 'union' ? shape.of.members : [shape.of]
      return Type.Union([...members.map(convert), Type.Null()])
    }
    case 'intersection': return Type.Intersect(shape.parts.map(convert))
    case 'union': return Type.Union(shape.members.map(convert))
    case 'refinement': return dialect.refine(convert(shape.of))
    case 'self': return Type.Ref(self)
    case 'reference': case 'recursive': {
      const $id = `schema${++lastId}`
      const schema = toJsonSchema(shape.of, dialect, shape.kind === 'recursive' ? $id : self)
      const copy = Object.defineProperties({}, Object.getOwnPropertyDescriptors(schema))
      dialect.define(Object.assign(copy, { $id }))
      return Type.Ref($id)
    }
  }
}

type Refine = (value: unknown) => unknown

export function toZod (shape: Shape, refine: Refine = hasNoExtra, self?: z.ZodType): z.ZodType {
  const convert = (inner: Shape): z.ZodType => toZod(inner, refine, self)
  switch (shape.kind) {
    case 'string': return z.string().max(5)
    case 'integer': return z.int().min(0)
    case 'boolean': return z.boolean()
    case 'literal': return z.literal(shape.value)
    case 'transform': return z.string().transform((text) => text.length)
    case 'codec': return z.codec(z.int(), z.number(), {
      decode: (cents) => cents / 100,
      encode: (euros) => Math.round(euros * 100)
    })
    case 'object': return (shape.isStrict ? z.strictObject : z.object)({
      ...mapFields(shape.required, convert),
      ...mapFields(shape.optional, (field) => convert(field).optional())
    })
    case 'array': return z.array(convert(shape.of))
    case 'record': return z.record(z.string(), convert(shape.of))
    case 'nullable': return convert(shape.of).nullable()
    case 'reference': return z.lazy(() => convert(shape.of))
    case 'intersection': return z.intersection(convert(shape.parts[0]), convert(shape.parts[1]))
    case 'union': return z.union(shape.members.map(convert))
    case 'refinement': return convert(shape.of).refine(refine)
    case 'self': return self as z.ZodType
    case 'recursive': {
      const schema: z.ZodType = toZod(shape.of, refine, z.lazy(() => schema))
      return schema
    }
  }
}

function toValibot (shape: Shape, self?: v.GenericSchema): v.GenericSchema {
  const convert = (inner: Shape): v.GenericSchema => toValibot(inner, self)
  switch (shape.kind) {
    case 'string': return v.pipe(v.string(), v.maxLength(5))
    case 'integer': return v.pipe(v.number(), v.integer(), v.minValue(0))
    case 'boolean': return v.boolean()
    case 'literal': return v.literal(shape.value)
    case 'transform': return v.pipe(v.string(), v.transform((text) => text.length))
    case 'codec': return v.pipe(v.number(), v.transform((cents) => cents / 100))
    case 'object': {
      const entries = {
        ...mapFields(shape.required, convert),
        ...mapFields(shape.optional, (field) => v.optional(convert(field)))
      }
      return shape.isStrict ? v.strictObject(entries) : v.object(entries)
    }
    case 'array': return v.array(convert(shape.of))
    case 'record': return v.record(v.string(), convert(shape.of))
    case 'nullable': return v.nullable(convert(shape.of))
    case 'reference': return v.lazy(() => convert(shape.of))
    case 'intersection': return v.intersect(shape.parts.map(convert))
    case 'union': return v.union(shape.members.map(convert))
    case 'refinement': return v.pipe(convert(shape.of), v.check(hasNoExtra))
    case 'self': return self as v.GenericSchema
    case 'recursive': {
      const schema: v.GenericSchema = toValibot(shape.of, v.lazy(() => schema))
      return schema
    }
  }
}

export const LIBRARIES: Readonly<Record<string, Library>> = {
  Ajv: {
    toSchema: (shape, app) => toJsonSchema(shape, {
      define: (schema) => { app.addSchema(schema) },
      refine: (schema) => ({ ...schema, type: 'object', not: { required: ['extra'] } })
    }),
    // A documented difference: messages are not coerced, stripped or filled in.
    restOptions: (app) => ({
      validatorCompiler: ({ schema }: { schema: object }) => {
        const schemas = Object.values(app.getSchemas()) as object[]
        // Without the meta-schema, which takes long to compile.
        return new Ajv({ schemas, meta: false, validateSchema: false }).compile(schema)
      }
    })
  },
  "TypeBox's compiler": {
    setUp: (app) => { app.setValidatorCompiler(TypeBoxValidatorCompiler as never) },
    toSchema: (shape) => {
      const $defs: Record<string, object> = {}
      const schema = toJsonSchema(shape, {
        define: (definition) => { $defs[definition.$id] = definition },
        refine: (refined) => Type.Refine(refined, hasNoExtra)
      })
      return Object.keys($defs).length === 0 ? schema : Object.assign(schema, { $defs })
    }
  },
  zod: {
    setUp: (app) => {
      app.setValidatorCompiler(validatorCompiler)
      app.setSerializerCompiler(serializerCompiler)
    },
    toSchema: (shape) => toZod(shape)
  },
  valibot: {
    setUp: (app) => {
      app.setValidatorCompiler<v.GenericSchema>(({ schema }) => (data) => {
        const result = v.safeParse(schema, data)
        return result.success ? { value: result.output } : { error: new v.ValiError(result.issues) }
      })
      app.setSerializerCompiler<v.GenericSchema>(({ schema }) => (data) =>
        JSON.stringify(v.parse(schema, data)))
    },
    toSchema: (shape) => toValibot(shape)
  }
}
