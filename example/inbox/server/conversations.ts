import type { Account } from '../accounts.ts'

// This file stands in for a database. It knows nothing about WebSockets or status codes.

export interface Conversation {
  readonly id: string
  readonly customer: string
  readonly subject: string
  /** The customer's message that started the conversation. */
  readonly question: string
  /** Only team leads may read an escalated conversation. */
  readonly isEscalated?: boolean
}

export class UnknownConversation extends Error {}
export class AccessDenied extends Error {}

export const CONVERSATIONS: readonly Conversation[] = [
  {
    id: 'parcel',
    customer: 'Maya Okafor',
    subject: 'My parcel has not arrived',
    question: 'Order 4172 was due on Monday, but the tracking page has not changed for a week. ' +
      'Could you find out where it is?'
  },
  {
    id: 'teapot',
    customer: 'Jonas Lindqvist',
    subject: 'The teapot has a crack',
    question: 'The teapot arrived today with a crack in its lid. Can I get only a new lid?'
  },
  {
    id: 'address',
    customer: 'Priya Raman',
    subject: 'Change of address',
    question: 'I am moving next month. How do I send my subscription to the new address?'
  },
  {
    id: 'chargeback',
    customer: 'Tom Becker',
    subject: 'Charged twice',
    question: 'My card was charged twice for order 3980, and I have asked my bank to step in.',
    isEscalated: true
  }
]

/** Returns a conversation, or throws if it does not exist or this account may not read it. */
export function readConversation (id: string, account: Account): Conversation {
  const conversation = findConversation(id)
  if (conversation === undefined) {
    throw new UnknownConversation(id)
  }
  if (!canRead(id, account)) {
    throw new AccessDenied(id)
  }
  return conversation
}

export function canRead (id: string, account: Account): boolean {
  const conversation = findConversation(id)
  return conversation !== undefined && (!conversation.isEscalated || account.role === 'Team lead')
}

function findConversation (id: string): Conversation | undefined {
  return CONVERSATIONS.find((conversation) => conversation.id === id)
}
