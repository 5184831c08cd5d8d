import type { DescribedChannel } from './channel.ts'
import type { DescribedRequests } from './requests.ts'
import type { AsyncApiMessage, AsyncApiOperation, Reference } from './types.ts'

/** An operation of one channel, without the security and tags that all of them share. */
export interface NamedOperation extends Pick<AsyncApiOperation, 'action' | 'messages' | 'reply'> {
  /** The end of its key in the document. */
  readonly name: string
}

/** Adds a message to the channel under a key derived from `label`, and returns its reference. */
export type AddMessage = (label: string, message: AsyncApiMessage) => Reference

/**
 * Groups the messages of a channel into operations. A request needs an operation of its own,
 * because `reply` belongs to an operation and not to a message.
 */
export function listOperations (
  described: DescribedChannel,
  protocol: DescribedRequests | undefined,
  channel: Reference,
  addMessage: AddMessage
): NamedOperation[] {
  const addAll = (part: string, messages: readonly AsyncApiMessage[]): Reference[] =>
    messages.map((message) => addMessage(`${part}.${message.name}`, message))
  const { receive, send } = protocol ?? described
  const operations: NamedOperation[] = []
  if (receive.length > 0) {
    operations.push({ name: 'receive', action: 'receive', messages: addAll('receive', receive) })
  }
  if (send.length > 0) {
    const messages = addAll('send', send)
    const answers = addAll('answer', described.answer)
    const reply = { channel, messages: answers }
    operations.push({ name: 'send', action: 'send', messages, ...answers.length > 0 && { reply } })
  }
  if (protocol === undefined) return operations

  const error = addMessage('error', protocol.error)
  for (const { kind, messages, result } of protocol.requests) {
    operations.push({
      name: `request.${kind}`,
      action: 'receive',
      messages: addAll('receive', messages),
      reply: { channel, messages: [addMessage(`result.${kind}`, result), error] }
    })
  }
  if (protocol.endings !== undefined) {
    const { leave, ended } = protocol.endings
    operations.push(
      { name: 'leave', action: 'receive', messages: [addMessage('leave', leave)] },
      { name: 'ended', action: 'send', messages: [addMessage('ended', ended)] }
    )
  }
  return operations
}
