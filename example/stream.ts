import { setTimeout as sleep } from 'node:timers/promises'
import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import type { WebsocketTask } from 'fastify-websock'

const Ask = Type.Object({ event: Type.Literal('ask'), prompt: Type.String({ maxLength: 1000 }) })
const Cancel = Type.Object({ event: Type.Literal('cancel') })
const Token = Type.Object({ event: Type.Literal('token'), text: Type.String() })
const Done = Type.Object({ event: Type.Literal('done'), cancelled: Type.Boolean() })

export interface StreamOptions {
  /** Generates the tokens of a response, like an LLM. */
  answer?: (prompt: string, signal: AbortSignal) => AsyncIterable<string>
}

interface State {
  task?: WebsocketTask
}

/** Streams a response token by token, as fast as the client reads. The client can cancel it. */
export const stream: FastifyPluginAsyncTypebox<StreamOptions> = async (app, options) => {
  const { answer = echoWords } = options

  app.get('/ws/stream', {
    schema: {
      summary: 'Streams a response token by token',
      tags: ['demo'],
      websocket: { receive: Type.Union([Ask, Cancel]), send: Type.Union([Token, Done]) }
    },
    websocketHandler: {
      init: (_args, ws) => ws.ok<State>({}),
      on: {
        event: {
          ask ({ prompt }, state, ws) {
            state.task?.cancel()
            const task = ws.run(async (signal) => {
              // Sent at the abort, so that it precedes the next response however the model stops.
              const sendCancelled = () => ws.send({ event: 'done', cancelled: true })
              signal.addEventListener('abort', sendCancelled)

              for await (const text of answer(prompt, signal)) {
                const isOpen = await ws.drained()
                if (!isOpen || signal.aborted) return
                ws.send({ event: 'token', text })
              }

              signal.removeEventListener('abort', sendCancelled)
              if (!signal.aborted) ws.send({ event: 'done', cancelled: false })
            })
            return ws.ok({ task })
          },
          cancel (_message, { task }) {
            task?.cancel()
          }
        }
      }
    }
  })
}

/** Imitates an LLM: yields the words of the prompt, one every 100 ms. */
async function * echoWords (prompt: string, signal: AbortSignal): AsyncIterable<string> {
  for (const word of prompt.split(/\s+/)) {
    await sleep(100, undefined, { signal })
    yield word
  }
}
