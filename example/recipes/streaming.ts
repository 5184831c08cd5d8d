import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'

interface StreamingOptions {
  model: (prompt: string, signal: AbortSignal) => AsyncIterable<string>
}

/** Chosen by the client, to tell the tokens of different responses apart. */
const Id = Type.String({ maxLength: 64 })

export const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({
        event: Type.Literal('generate'),
        id: Id,
        prompt: Type.String({ maxLength: 1000 })
      }),
      Type.Object({ event: Type.Literal('cancel') })
    ]),
    send: Type.Object({ event: Type.Literal('token'), id: Id, text: Type.String() }),
    replies: { generate: Type.Object({ cancelled: Type.Boolean() }) }
  }
}

/** Streams one response at a time, as fast as the client reads. The reply marks its end. */
export const streaming: FastifyPluginAsyncTypebox<StreamingOptions> = async (app, { model }) => {
  app.get('/ws/generate', {
    schema,
    websocketHandler: {
      init: (_args, ws) => ws.ok({ running: new AbortController() }),
      on: {
        event: {
          generate ({ id, prompt }, state, ws) {
            state.running.abort()
            const running = new AbortController()

            return ws.replyLater(async (closed) => {
              const signal = AbortSignal.any([closed, running.signal])
              try {
                for await (const text of model(prompt, signal)) {
                  const isOpen = await ws.drained()
                  if (!isOpen || signal.aborted) {
                    break
                  }
                  ws.send({ event: 'token', id, text })
                }
              } catch (error) {
                // Most SDKs reject when their signal is aborted, which is not a failure.
                if (!signal.aborted) {
                  throw error
                }
              }
              // A shutdown must not look like a cancellation.
              closed.throwIfAborted()
              return { cancelled: signal.aborted }
            }, { running })
          },
          cancel (_message, { running }) {
            running.abort()
          }
        }
      }
    }
  })
}
