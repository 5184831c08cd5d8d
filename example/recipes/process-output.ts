import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import type { FastifyPluginAsync, FastifyRequest } from 'fastify'
import type { RawSend, WebsocketContext } from 'fastify-websock'

interface ProcessOutputOptions {
  /** Resolves with true if the request's user may run the command. */
  isAuthorized: (request: FastifyRequest) => Promise<boolean>
  /** The same for every client. Never build the command or its arguments from a request. */
  command: string
  args: string[]
}

type Client = Pick<WebsocketContext<RawSend, unknown, unknown>, 'send' | 'drained' | 'close'>

/** Without an `env`, the process would inherit the server's secrets. */
const env = { PATH: process.env['PATH'] }

/**
 * `/ws/process` runs the command for each client, and connects the two.
 *
 * It stops the process with `SIGKILL`, which a process cannot ignore, and which does not reach the
 * children of that process. If the command must clean up, send `SIGTERM` first.
 */
export const processOutput: FastifyPluginAsync<ProcessOutputOptions> = async (app, options) => {
  const { isAuthorized, command, args } = options

  app.get('/ws/process', {
    async onRequest (request, reply) {
      if (!await isAuthorized(request)) {
        return reply.code(401).send()
      }
    },
    websocketHandler: {
      async init (_args, ws) {
        const child = spawn(command, args, { env })
        await once(child, 'spawn')
        // A process may stop reading its input. Without this listener, that would end the server.
        child.stdin.on('error', () => {})
        ws.run(async (signal) => {
          try {
            await Promise.all([
              forwardToClient(child.stdout, ws),
              forwardToClient(child.stderr, ws),
              once(child, 'close', { signal })
            ])
            closeWithExitStatus(child, ws)
          } finally {
            // `terminate` may come too late: it waits for a write that the process does not read.
            child.kill('SIGKILL')
          }
        })
        return ws.ok(child)
      },
      async handleIn ({ data }, { stdin }) {
        // The client's next message waits until this one is written. If the process does not read,
        // the server may not notice that the client has left until a heartbeat fails.
        await new Promise((resolve) => stdin.write(data, resolve))
      },
      terminate (_reason, child) {
        if (child === undefined) {
          return
        }
        // No task starts if the server has closed the connection during `init`.
        child.kill('SIGKILL')
        // Its own children could keep these pipes open, and with them the server's process.
        child.stdout.destroy()
        child.stderr.destroy()
      }
    }
  })
}

/** While this waits for the client, the pipe fills up, and the process waits too. */
async function forwardToClient (output: Readable, ws: Client) {
  for await (const chunk of output) {
    ws.send(chunk)
    if (!await ws.drained()) {
      return
    }
  }
}

function closeWithExitStatus ({ exitCode, signalCode }: ChildProcess, ws: Client) {
  ws.close(exitCode === 0 ? 1000 : 4000, `exit ${exitCode ?? signalCode}`)
}
