import type { FastifyTypeProvider } from 'fastify'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import * as v from 'valibot'
import { z } from 'zod'
import { createProcedure } from '../../src/index.ts'
import { same } from './expect.ts'

interface ValibotProvider extends FastifyTypeProvider {
  validator: this['schema'] extends v.GenericSchema ? v.InferOutput<this['schema']> : unknown
  serializer: this['schema'] extends v.GenericSchema ? v.InferOutput<this['schema']> : unknown
}

type Same<A, B> = [A, B] extends [B, A] ? true : false
type Gets<P extends { '~signature': Record<Part, unknown> }, T, Part extends string = 'output'> =
  Same<P['~signature'][Part], T>

const procedure = createProcedure<{ TypeProvider: ZodTypeProvider }>()
const iso = z.date().transform((date) => date.toISOString())
const at = new Date(0)

// A one-way transform is parsed: the handler returns its input, and the client gets its output.
export const simple = procedure.query({ output: z.object({ at: iso }), handler: () => ({ at }) })
same<true, Gets<typeof simple, { at: string }>>(true)
// @ts-expect-error the schema would reject a string
procedure.query({ output: z.object({ at: iso }), handler: () => ({ at: '' }) })

// The other fields keep their types.
const millis = z.codec(z.number(), z.date(), { decode: (ms) => new Date(ms), encode: Number })
const Mixed = z.object({
  rows: z.array(z.union([z.object({ at: iso.nullable(), millis }), z.string()])),
  late: iso.optional(),
  byDay: z.record(z.string(), iso),
  role: z.string().default('user'),
  piped: millis.pipe(z.date())
})
export const mixed = procedure.query({
  output: Mixed,
  handler: () => ({ rows: [{ at, millis: at }], byDay: { a: at }, role: 'admin', piped: at })
})
same<true, Gets<typeof mixed, {
  rows: Array<{ at: string | null, millis: number } | string>
  late?: string | undefined
  byDay: Record<string, string>
  role?: string | undefined
  piped: number
}>>(true)

// So does a transform whose output is a valid input.
export const filled = procedure.query({
  output: z.string().nullable().transform((name) => name ?? ''), handler: () => 'Ada'
})
same<true, Gets<typeof filled, string | null>>(true)

export const room = procedure.join({
  message: iso,
  errors: { LATE: iso },
  handler (_input, call) {
    call.send(at)
    throw call.error('LATE', at)
  }
})
same<true, Gets<typeof room, string, 'message'>>(true)
same<true, Gets<typeof room, { LATE: string }, 'errors'>>(true)

export const feed = procedure.stream({ message: iso, async * handler () { yield at } })
same<true, Gets<typeof feed, string, 'message'>>(true)

const Tree = z.object({ at: iso, get children () { return z.array(Tree) } })
export const tree = procedure.query({
  output: Tree, handler: () => ({ at, children: [{ at, children: [] }] })
})
same<true, Same<(typeof tree)['~signature']['output']['children'][0]['at'], string>>(true)

// A schema with a type parameter keeps the types of its provider.
export function listOf<Item extends z.ZodType> (item: Item, load: () => Array<z.output<Item>>) {
  return procedure.query({ output: z.array(item), handler: load })
}

export function rowOf<Shape extends z.ZodRawShape> (
  shape: Shape, load: () => z.output<z.ZodObject<Shape>>
) {
  return procedure.query({ output: z.object(shape), handler: load })
}

const withValibot = createProcedure<{ TypeProvider: ValibotProvider }>()
export const valibot = withValibot.query({
  output: v.object({
    at: v.optional(v.pipe(v.date(), v.transform((date) => date.toISOString()))),
    tags: v.pipe(v.array(v.string()), v.readonly())
  }),
  handler: () => ({ at, tags: ['a'] as readonly string[] })
})
same<true, Gets<typeof valibot, { at?: string | undefined, tags: string[] }>>(true)

// A handler returns the input type, also where it overlaps with the output type.
const orNull = z.string().transform((text) => text || null)
const Account = z.object({ name: z.string(), hash: z.string(), bio: z.string().nullable() })
const Profile = z.object({ nick: orNull, list: z.array(orNull) })
declare const given: z.input<typeof Profile>
declare const parsed: z.output<typeof Profile>
procedure.query({ output: Profile, handler: async () => given })
// @ts-expect-error the schema would reject null
procedure.query({ output: Profile, handler: async () => parsed })
// @ts-expect-error the schema would reject null
procedure.query({ output: orNull, handler: (): z.output<typeof orNull> => 'Ada' })
// @ts-expect-error the schema would reject null
procedure.stream({ message: Profile, async * handler () { yield parsed } })
procedure.join({
  message: Profile,
  errors: { NO: Profile },
  handler (_input, call) {
    call.send(given)
    // @ts-expect-error the schema would reject null
    call.send(parsed)
    // @ts-expect-error the schema would reject null
    throw call.error('NO', parsed)
  }
})
withValibot.query({
  output: v.object({ nick: v.pipe(v.string(), v.transform((text) => text || null)) }),
  // @ts-expect-error the schema would reject null
  handler: (): { nick: string | null } => ({ nick: 'Ada' })
})

const Renamed = Account.transform(({ name }) => ({ title: name }))
// @ts-expect-error the schema needs `name`
procedure.query({ output: Renamed, handler: () => ({ title: '' }) })
// @ts-expect-error the schema would reject every string
procedure.query({ output: iso.nullable(), handler: () => '' })

// A pipe that only validates keeps the narrower type for the client.
export const checked = procedure.query({
  output: z.enum(['a', 'b']).pipe(z.string() as z.ZodType<string, 'a' | 'b'>),
  handler: (): string => 'a'
})
same<true, Gets<typeof checked, 'a' | 'b'>>(true)

// One that transforms does not.
export const picked = withValibot.query({
  output: v.pipe(v.string(), v.transform((text) => text || null)), handler: () => 'Ada'
})
same<true, Gets<typeof picked, string | null>>(true)
export const widened = procedure.query({ output: orNull, handler: () => 'Ada' })
same<true, Gets<typeof widened, string | null>>(true)
