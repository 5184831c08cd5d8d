import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Teardown } from './server.ts'

const ROOT = join(import.meta.dirname, '..', '..')

export type ExampleServer = Awaited<ReturnType<typeof startExample>>

/** Starts the server of `npm start` with these environment variables. Rejects if it exits early. */
export const startExample = (t: Teardown, port = 0, variables: NodeJS.ProcessEnv = {}) =>
  startProgram(t, ['node', join(ROOT, 'example/server.ts')], ROOT, {
    PORT: String(port), ...variables
  })

/** Runs a command without a shell. Resolves when it prints the address on which it listens. */
export async function startProgram (
  t: Teardown, [program = '', ...args]: readonly string[], cwd: string, variables = {}
) {
  const child = spawn(program, args, {
    // Omit tap's environment variables, which would instrument the child and slow it down.
    cwd, env: { PATH: process.env['PATH'], ...variables }, stdio: ['ignore', 'pipe', 'inherit']
  })
  const exited = once(child, 'exit') as Promise<[number | null]>
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
  })
  for await (const line of createInterface({ input: child.stdout })) {
    const found = /http:\/\/127\.0\.0\.1:(\d+)/.exec(line)?.[1]
    if (found === undefined) continue
    child.stdout.resume()
    return {
      port: Number(found),
      http: (path: string) => `http://127.0.0.1:${found}${path}`,
      ws: (path: string) => `ws://127.0.0.1:${found}${path}`,
      /** Stops the server with SIGTERM, like an operator. Resolves with its exit code. */
      async stop (): Promise<number | null> {
        child.kill('SIGTERM')
        return (await exited)[0]
      }
    }
  }
  throw new Error(`${args.join(' ')} ended with ${(await exited)[0]} before it listened`)
}
