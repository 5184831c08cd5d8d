import { Type, type Static } from '@fastify/type-provider-typebox'
import type { FastifyInstance } from 'fastify'
import { topic, type WebsocketContext } from 'fastify-websock'
import { ask, Asked } from './ask.ts'
import type { Model } from './model.ts'

export const KEEP = { messages: 10_000, ms: 3_600_000 }
const WEEK_MS = 7 * 86_400_000

export const AnswerMessage = Type.Union([
  Type.Object({ event: Type.Literal('text'), from: Type.Integer(), text: Type.String() }),
  Type.Object({ event: Type.Literal('end'), failed: Type.Boolean() }),
  ...Asked.anyOf
])
type Message = Static<typeof AnswerMessage>
type Follower = Pick<WebsocketContext<Message, never, unknown>, 'follow' | 'unsubscribe'>

/** The messages of an answer. */
export const messagesOf = (id: string) =>
  topic<{ Message: Message }>(`answer ${id}`, { keep: KEEP })

/**
 * The process that has started an answer is present on this plain topic. It is separate from the
 * kept topic of the same name.
 */
export const writerOf = (id: string): string => `answer ${id}`

/** Has a message if the answer was ever started. Unlike presence, it survives a restart. */
const startOf = (id: string) =>
  topic<{ Message: Message }>(`answer start ${id}`, { keep: { messages: 1, ms: WEEK_MS } })

/** Runs a model independently of any connection, and writes its output to a kept topic. */
export class AnswerWriter {
  readonly #app: FastifyInstance
  readonly #model: Model
  readonly #shutdown = new AbortController()

  constructor (app: FastifyInstance, model: Model) {
    this.#app = app
    this.#model = model
    app.addHook('preClose', async () => this.#shutdown.abort())
  }

  /** Starts an answer, unless a process has already done so. */
  async startOnce (id: string, prompt: string, ws: Follower): Promise<void> {
    const wasStarted = await hasStarted(id, ws)
    if (this.#hasWriter(id)) {
      return
    }
    if (wasStarted) {
      return this.endIfAbandoned(id)
    }
    const { websock, log } = this.#app
    websock.track(writerOf(id), 'asked')
    this.#write(id, prompt)
      .catch((error: unknown) => log.error(error))
      .finally(() => {
        // On an engine without history, the entry is the only record of a finished answer.
        setTimeout(() => websock.untrack(writerOf(id), 'asked'), KEEP.ms).unref()
      })
  }

  /** Marks an answer as failed if its process is gone. A finished answer is not affected. */
  async endIfAbandoned (id: string): Promise<void> {
    if (!this.#hasWriter(id)) {
      await this.#end(id, true)
    }
  }

  #hasWriter (id: string): boolean {
    return this.#app.websock.presence(writerOf(id)).length > 0
  }

  async #write (id: string, prompt: string): Promise<void> {
    const { websock, log } = this.#app
    const { signal } = this.#shutdown
    const send = (message: Message) => websock.broadcast(messagesOf(id), message)
    const confirm = (text: string) => ask(this.#app, text, send, signal)

    try {
      const marked = await websock.broadcast(startOf(id), { event: 'text', from: 0, text: '' })
      if (marked === undefined) {
        throw new Error('The broker has not recorded the start, so the model could run twice')
      }
      let from = 0
      for await (const text of this.#model(prompt, signal, confirm)) {
        signal.throwIfAborted()
        await send({ event: 'text', from, text })
        from += text.length
      }
      // Some SDKs, such as openai, end without an error when they are aborted.
      signal.throwIfAborted()
      await this.#end(id, false)
    } catch (error) {
      // After a shutdown, the process that the client reconnects to ends the answer.
      if (!signal.aborted) {
        log.error(error)
        await this.#end(id, true)
      }
    }
  }

  /** The idempotency key makes the first end the only one. */
  async #end (id: string, failed: boolean): Promise<void> {
    await this.#app.websock.broadcast(messagesOf(id), { event: 'end', failed }, { id: 'end' })
  }
}

/** A topic has a message if the positions before and after its newest message differ. */
async function hasStarted (id: string, ws: Follower): Promise<boolean> {
  const before = await ws.follow(startOf(id), undefined, { last: 1 })
  const after = await ws.follow(startOf(id))
  ws.unsubscribe(startOf(id))
  return before.position !== after.position
}
