// Recursive schemas of each supported library, and values of any depth for them.
import { scope } from 'arktype'
import type { FastifyServerOptions } from 'fastify'
import { Type } from '@fastify/type-provider-typebox'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import * as v from 'valibot'
import { z } from 'zod'
import { pick, type Random } from '../../helpers/random.ts'
import type { App } from '../../helpers/server.ts'

/** The callback that each schema calls for the `name` of a node. */
export type IsName = (text: string) => boolean

export interface Subject {
  /** Returns the schema of a filter, which has a field `root` that holds a node. */
  readonly build: (isName: IsName) => object
  readonly setCompilers: (app: App) => void
  readonly fastify?: (isName: IsName) => FastifyServerOptions
  /** True if a node has a field `at`, which is a string on the wire and a `Date` in a handler. */
  readonly hasDates?: boolean
}

const KINDS = ['and', 'or'] as const

function useZod (app: App): void {
  app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
}

function useStandardSchema (app: App): void {
  app.setValidatorCompiler(({ schema }: any) => (data) => {
    const { issues, value } = schema['~standard'].validate(data)
    if (issues === undefined) return { value }
    return { error: issues.map(({ message }: any) => ({ message })) }
  })
  app.setSerializerCompiler(({ schema }: any) => (data) => {
    const { issues, value } = schema['~standard'].validate(data)
    if (issues !== undefined) throw new Error('invalid')
    return JSON.stringify(value)
  })
}

function zodFilter (combine: (members: any) => z.ZodType, fields: z.ZodRawShape): object {
  const Node: z.ZodType = z.lazy(() => combine(KINDS.map((kind) =>
    z.object({
      kind: z.literal(kind), ...fields, children: z.array(Node), next: Node.optional()
    }))))
  return z.object({ root: Node })
}

function valibotFilter (combine: (members: any) => v.GenericSchema, isName: IsName): object {
  const name = v.pipe(v.string(), v.check(isName))
  const Node: v.GenericSchema = v.lazy(() => combine(KINDS.map((kind) =>
    v.object({ kind: v.literal(kind), name, children: v.array(Node), next: v.optional(Node) }))))
  return v.object({ root: Node })
}

const byKind = (members: any): z.ZodType => z.discriminatedUnion('kind', members)
const at = z.codec(z.iso.datetime(), z.date(), {
  decode: (text) => new Date(text), encode: (date) => date.toISOString()
})

export const SUBJECTS: Record<string, Subject> = {
  'z.union': {
    build: (isName) => zodFilter(z.union, { name: z.string().refine(isName) }),
    setCompilers: useZod
  },
  'z.discriminatedUnion': {
    build: (isName) => zodFilter(byKind, { name: z.string().refine(isName) }),
    setCompilers: useZod
  },
  'z.union with dates': {
    build: (isName) => zodFilter(z.union, { at, name: z.string().refine(isName) }),
    setCompilers: useZod,
    hasDates: true
  },
  'z.discriminatedUnion with dates': {
    build: (isName) => zodFilter(byKind, { at, name: z.string().refine(isName) }),
    setCompilers: useZod,
    hasDates: true
  },
  'dates and catch': {
    build: (isName) => zodFilter(byKind, {
      at, name: z.string().refine(isName), likes: z.number().optional().catch(0)
    }),
    setCompilers: useZod,
    hasDates: true
  },
  'Type.Union': {
    build () {
      const Node = Type.Union(KINDS.map((kind) => Type.Object({
        kind: Type.Literal(kind),
        name: Type.String({ format: 'name' }),
        children: Type.Array(Type.Ref('Node')),
        next: Type.Optional(Type.Ref('Node'))
      })))
      return Type.Object({ root: Type.Cyclic({ Node }, 'Node') })
    },
    setCompilers () {},
    fastify: (name) => ({
      ajv: { customOptions: { formats: { name } } },
      serializerOpts: { ajv: { formats: { name } } }
    })
  },
  'v.union': {
    build: (isName) => valibotFilter(v.union, isName),
    setCompilers: useStandardSchema
  },
  'v.variant': {
    build: (isName) => valibotFilter((members) => v.variant('kind', members), isName),
    setCompilers: useStandardSchema
  },
  'a union of ArkType': {
    build: (isName) => scope({
      Filter: { root: 'Node' },
      Name: ['string', ':', (text: string) => isName(text)],
      Node: 'And | Or',
      And: { kind: "'and'", name: 'Name', children: 'Node[]', 'next?': 'Node' },
      Or: { kind: "'or'", name: 'Name', 'min?': 'number', children: 'Node[]', 'next?': 'Node' }
    }).export().Filter.onDeepUndeclaredKey('delete'),
    setCompilers: useStandardSchema
  }
}

export interface FilterSpec {
  /** The number of levels below the root. */
  readonly depth: number
  /** If false, the deepest node has no name. */
  readonly isValid: boolean
  readonly at: Date | string | undefined
  /** The field that leads to the next level. zod reuses the results of arrays by itself. */
  readonly link: 'next' | 'children'
}

/**
 * Builds a chain of nodes, each with a leaf of a random kind. The chain has the last kind, for
 * which a union tries every member.
 */
export function buildFilter (
  random: Random, { depth, isValid, at, link }: FilterSpec, onRead: () => void
): object {
  const node = (kind: string, name: string | undefined, children: object[], next?: object) => ({
    kind,
    ...name !== undefined && { name },
    ...at !== undefined && { at },
    ...next !== undefined && { next },
    get children () {
      onRead()
      return children
    }
  })
  let root: object = node('or', isValid ? 'last' : undefined, [])
  for (let level = 0; level < depth; level++) {
    const leaf = node(pick(random, KINDS), 'leaf', [])
    root = link === 'next'
      ? node('or', 'inner', [leaf], root)
      : node('or', 'inner', pick(random, [[leaf, root], [root, leaf]]))
  }
  return { root }
}
