import type { Incoming, JoinResult } from 'fastify-websock/client'
import type { Contract, Entry } from '../server/schema.ts'
import type { RoomReducer } from './hooks.ts'

/** The content of an open conversation. */
export interface Thread {
  question: string
  entries: Entry[]
  viewers: string[]
  /** How many typing signals each person has sent since their last message. */
  typingSignals: Record<string, number>
}

type Opened = JoinResult<Contract, 'event', { event: 'open' }>

export const threadReducer: RoomReducer<Opened, Incoming<Contract>, Thread> = {
  // Only the entries are replayed after a reconnect. Everything else starts again.
  onJoin ({ question, viewers }, previous) {
    return { question, viewers, entries: previous?.entries ?? [], typingSignals: {} }
  },

  onMessage (thread, message) {
    switch (message.event) {
      case 'said':
      case 'voucherSent':
        return {
          ...thread,
          entries: [...thread.entries, message],
          typingSignals: { ...thread.typingSignals, [message.author]: 0 }
        }
      case 'typing': {
        const count = (thread.typingSignals[message.author] ?? 0) + 1
        return { ...thread, typingSignals: { ...thread.typingSignals, [message.author]: count } }
      }
      case 'viewers': {
        const signals = Object.entries(thread.typingSignals)
          .filter(([name]) => message.names.includes(name))
        return { ...thread, viewers: message.names, typingSignals: Object.fromEntries(signals) }
      }
      case 'token':
        return thread
    }
  }
}
