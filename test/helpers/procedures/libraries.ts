import type { FastifyInstance } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import * as v from 'valibot'
import { connect, createApi } from '../../../src/client/index.ts'
import { createCaller } from '../../../src/index.ts'
import { startServer, type LogLine, type Teardown } from '../server.ts'
import { WebSocket } from 'ws'
import { connectPeer } from './server.ts'

export type Compiler = (route: { schema: any }) => (data: any) => unknown

/** The validator compilers that apps use. Undefined stands for Fastify's own. */
export const COMPILERS = {
  typebox: undefined,
  zod: validatorCompiler as Compiler,
  valibot: ({ schema }) => (data) => {
    const { issues, output } = v.safeParse(schema, data)
    if (issues === undefined) return { value: output }
    return {
      error: issues.map(({ path = [], message }) =>
        ({ instancePath: path.map(({ key }: any) => `/${String(key)}`).join(''), message }))
    }
  }
} satisfies Record<string, Compiler | undefined>

export type Library = keyof typeof COMPILERS

export interface AppSpec {
  readonly handler?: object
  readonly options?: object
  readonly clientOptions?: object
}

/** Serves procedures, and returns each way to call them: a client, a caller and a raw peer. */
export async function serve (
  t: Teardown, library: Library | Compiler, procedures: object, spec: AppSpec = {}
) {
  const server = await startServer(t, (app: FastifyInstance) => {
    const compiler = typeof library === 'string' ? COMPILERS[library] : library
    if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
    if (library === 'zod') app.setSerializerCompiler(serializerCompiler)
    const websocketHandler = { procedures, ...spec.handler }
    app.get('/', { websocketOptions: spec.options ?? {}, websocketHandler } as never)
  })
  const client = connect(server.url('/'), { WebSocket, ...spec.clientOptions } as never)
  t.teardown(() => { client.close() })
  return {
    server,
    logs: server.logs,
    api: createApi(client as never) as any,
    caller: createCaller(procedures, { server: server.app }) as any,
    connectPeer: () => connectPeer(t, server)
  }
}

/** The warnings about fields, as `procedure field`. */
export function warningsOf (logs: readonly LogLine[]): string[] {
  return logs
    .filter((line) => 'field' in line)
    .map((line: any) => `${line.procedure} ${line.field}`)
}

/** Resolves with the result of a call, or with its error. */
export function outcomeOf (call: Promise<unknown>): Promise<any> {
  return call.catch((error: unknown) => error)
}
