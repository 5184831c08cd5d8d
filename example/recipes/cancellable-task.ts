import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import type { FastifyRequest } from 'fastify'
import type { WebsocketTask } from 'fastify-websock'

interface Options {
  /** Resolves with true if the request's user may send prompts. */
  isAuthorized: (request: FastifyRequest) => Promise<boolean>
  /**
   * Yields the response to a prompt. It must stop when the signal is aborted, because `terminate`
   * waits for the task, so pass the signal to whatever it awaits.
   */
  generate: (prompt: string, signal: AbortSignal) => AsyncIterable<string>
}

/** The client chooses an id for each prompt, to tell the responses apart. */
const id = Type.Integer()

const Receive = Type.Union([
  Type.Object({ type: Type.Literal('prompt'), id, text: Type.String({ maxLength: 10_000 }) }),
  Type.Object({ type: Type.Literal('cancel') })
])

const Send = Type.Union([
  Type.Object({ type: Type.Literal('token'), id, text: Type.String() }),
  Type.Object({ type: Type.Literal('done'), id }),
  Type.Object({ type: Type.Literal('failed'), id }),
  Type.Object({ type: Type.Literal('cancelled') })
])

/** `/ws/agent` streams a response to each prompt, until it ends or a later message cancels it. */
export const cancellableTask: FastifyPluginAsyncTypebox<Options> = async (app, options) => {
  const { isAuthorized, generate } = options

  app.get('/ws/agent', {
    async onRequest (request, reply) {
      if (!await isAuthorized(request)) {
        return reply.code(401).send()
      }
    },
    schema: { websocket: { receive: Receive, send: Send } },
    websocketHandler: {
      init: (_args, ws) => ws.ok<{ task?: WebsocketTask }>({}),
      on: {
        type: {
          prompt ({ id, text }, state, ws) {
            state.task?.cancel()
            const task = ws.run(async (signal) => {
              try {
                for await (const token of generate(text, signal)) {
                  // A source may still yield after the abort.
                  signal.throwIfAborted()
                  ws.send({ type: 'token', id, text: token })
                  // This ignores the signal, so a client that has stopped reading can delay a
                  // shutdown by 10 s.
                  if (!await ws.drained()) {
                    return
                  }
                }
                // Some sources end without an error when they are aborted.
                signal.throwIfAborted()
                ws.send({ type: 'done', id })
              } catch (error) {
                // A cancellation or a shutdown is not a failure.
                signal.throwIfAborted()
                ws.log.error({ err: error }, 'the response has failed')
                ws.send({ type: 'failed', id })
              }
            })
            return ws.ok({ task })
          },
          cancel (_message, state, ws) {
            state.task?.cancel()
            return ws.push({ type: 'cancelled' })
          }
        }
      }
    }
  })
}
