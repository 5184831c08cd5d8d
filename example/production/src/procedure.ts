import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { createProcedure } from 'fastify-websock'
import { z } from 'zod'

/** What `init` returns for each connection. */
export interface State { user: string }

export const procedure = createProcedure<{ State: State, TypeProvider: ZodTypeProvider }>()

export const Id = z.int32()
// PostgreSQL cannot store a NUL character.
export const Text = z.string().min(1).max(200).regex(/^[^\0]*$/)
