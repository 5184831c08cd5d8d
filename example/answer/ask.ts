import { randomUUID } from 'node:crypto'
import { Type, type Static } from '@fastify/type-provider-typebox'
import type { FastifyInstance } from 'fastify'
import { topic } from 'fastify-websock'

/** Must be shorter than the retention of the kept topic, which has to replay the question. */
const DECISION_TIMEOUT_MS = 30 * 60_000

const QuestionId = Type.String({ pattern: '^[\\w-]{0,36}$' })

/** The messages to the user, on a kept topic that their pages follow. */
export const Asked = Type.Union([
  Type.Object({ event: Type.Literal('question'), question: QuestionId, text: Type.String() }),
  Type.Object({ event: Type.Literal('decided'), question: QuestionId, allow: Type.Boolean() })
])

/** The user's decision, from any of their pages. */
export const Decide = Type.Object({
  event: Type.Literal('decide'),
  question: QuestionId,
  allow: Type.Boolean()
})

const decisionsOf = (question: string) => topic<{ Info: boolean }>(`decision ${question}`)

/**
 * Asks the user for approval, and resolves with their decision. Resolves with false if they do not
 * decide in time, and rejects when `signal` is aborted.
 *
 * @param send Adds a message to the kept topic.
 */
export async function ask (
  app: FastifyInstance,
  text: string,
  send: (message: Static<typeof Asked>) => Promise<unknown>,
  signal: AbortSignal
): Promise<boolean> {
  signal.throwIfAborted()
  const question = randomUUID()

  const { promise: decision, resolve: settle } = Promise.withResolvers<boolean>()
  const deny = (): void => settle(false)
  const unsubscribe = app.websock.subscribe(decisionsOf(question), { handleInfo: settle })
  const timer = setTimeout(deny, DECISION_TIMEOUT_MS)
  signal.addEventListener('abort', deny)

  try {
    await send({ event: 'question', question, text })
    const allow = await decision
    signal.throwIfAborted()
    await send({ event: 'decided', question, allow })
    return allow
  } finally {
    unsubscribe()
    clearTimeout(timer)
    signal.removeEventListener('abort', deny)
  }
}

/** Passes a decision to the `ask` call that waits for it, on any node. */
export function decide (app: FastifyInstance, { question, allow }: Static<typeof Decide>): void {
  app.websock.publish(decisionsOf(question), allow)
}
