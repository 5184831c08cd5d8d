import { fork, type ChildProcess } from 'node:child_process'
import { on } from 'node:events'
import { resolve } from 'node:path'
import type { Teardown } from './server.ts'

interface ProcessMessage { type: string, value: unknown }

const running = new Set<ChildProcess>()
// A test with an uncaught exception exits without its teardown, and a suspended child would outlive
// it.
process.once('exit', () => { for (const child of running) child.kill('SIGKILL') })

/** Ensures that a child process is killed when this process exits. */
export function killAtExit (child: ChildProcess): void {
  running.add(child)
  child.once('exit', () => running.delete(child))
}

/** Runs a file of test/fixtures in a process, which is killed when the test ends. */
export function forkFixture (
  t: Teardown,
  fixture: string,
  args: readonly string[] = [],
  { execArgv = [], env = {} }: { execArgv?: string[], env?: Readonly<Record<string, string>> } = {}
): ChildProcess {
  // Omit this process's flags and environment. tap's modules would inflate the child's heap.
  const child = fork(resolve(import.meta.dirname, '../fixtures', fixture), args, {
    execArgv, env: { PATH: process.env['PATH'], ...env }
  })
  killAtExit(child)
  t.teardown(() => child.kill('SIGKILL'))
  return child
}

/**
 * A child process that sends `{ type: 'ready', value: port }`, and replies to requests in the same
 * format.
 */
export class ServerProcess {
  readonly child: ChildProcess
  /**
   * Resolves with the exit code, or null when the process was killed. By then, all its messages
   * have been received. Never resolves after `child.disconnect()`, as Node then omits `close`.
   */
  readonly exited: Promise<number | null>
  port = 0

  constructor (child: ChildProcess) {
    this.child = child
    // Not `exit`, which Node can emit before it has read the last messages.
    this.exited = new Promise((resolve) => child.once('close', resolve))
  }

  /** Resolves with the next message of this type. Rejects on exit, or after `timeoutMs`. */
  async next<T> (type: string, timeoutMs = 20_000): Promise<T> {
    const over = new AbortController()
    const signal = AbortSignal.any([over.signal, AbortSignal.timeout(timeoutMs)])
    void this.exited.then((code) => {
      over.abort(new Error(`the process has exited with ${code ?? this.child.signalCode}`))
    })
    const messages = on(this.child, 'message', { signal }) as AsyncIterable<[ProcessMessage]>
    try {
      for await (const [message] of messages) if (message.type === type) return message.value as T
    } catch (error) {
      throw new Error(`${String((error as Error).cause)} while waiting for "${type}"`)
    }
    throw new Error('on() has no end')
  }

  async ask<T> (question: string, timeoutMs?: number): Promise<T> {
    const answer = this.next<T>(question, timeoutMs)
    this.child.send(question)
    return answer
  }
}

export async function startServerProcess (
  t: Teardown,
  fixture: string,
  execArgv: string[] = [],
  env: Readonly<Record<string, string>> = {}
): Promise<ServerProcess> {
  const server = new ServerProcess(forkFixture(t, fixture, [], { execArgv, env }))
  // A long timeout, because several servers may start concurrently on a busy machine.
  server.port = await server.next<number>('ready', 60_000)
  return server
}
