import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import { AnswerMessage, AnswerWriter, KEEP, messagesOf, writerOf } from './answer-writer.ts'
import { Decide, decide } from './ask.ts'
import { fakeModel, type Model } from './model.ts'

const Ask = Type.Object({ event: Type.Literal('ask'), prompt: Type.String({ maxLength: 1000 }) })

/** Streams an LLM response that continues while its reader is offline. */
export const answer: FastifyPluginAsyncTypebox<{ model?: Model }> = async (app, options) => {
  const writer = new AnswerWriter(app, options.model ?? fakeModel)

  app.get('/ws/answers/:id', {
    schema: {
      summary: 'An LLM response that survives a reload',
      tags: ['demo'],
      params: Type.Object({ id: Type.String({ minLength: 16, maxLength: 64 }) }),
      querystring: Type.Object({ since: Type.Optional(Type.String()) }),
      websocket: { receive: Type.Union([Ask, Decide]), send: AnswerMessage }
    },
    websocketHandler: {
      async init ({ params: { id }, query: { since } }, ws) {
        ws.subscribe(writerOf(id))
        await ws.follow(messagesOf(id), since, { last: KEEP.messages })
        // Waits for the other nodes' presence, in case one of them is already writing the answer.
        await ws.subscriptionReady(writerOf(id))
        return ws.ok({ id })
      },
      on: {
        event: {
          // The client sends this on every connection, because an earlier one may have been lost.
          ask: ({ prompt }, { id }, ws) => writer.startOnce(id, prompt, ws),
          decide: (decision) => decide(app, decision)
        }
      },
      async handlePresence ({ leaves }, { id }) {
        if (leaves.length > 0) {
          await writer.endIfAbandoned(id)
        }
      }
    }
  })
}
