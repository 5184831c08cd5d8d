import { useEffect, useRef } from 'react'
import type { Outgoing } from 'fastify-websock/client'
import type { Contract } from '../server/schema.ts'
import { formatEntry, formatReplyError, formatTime } from './format.ts'
import type { Thread } from './thread.ts'
import type { Unsent } from './use-outbox.ts'

export type Say = Extract<Outgoing<Contract>, { event: 'say' }>

interface Props {
  customer: string
  ownName: string
  thread: Thread | undefined
  unsent: Array<Unsent<Say>>
  onEdit: (item: Unsent<Say>) => void
  onDiscard: (item: Unsent<Say>) => void
}

/** The customer's question, the stored entries, and then this user's unsent messages. */
export function Timeline ({ customer, ownName, thread, unsent, onEdit, onDiscard }: Props) {
  // Someone who has scrolled up should still see the message that they have just sent.
  const scroller = useRef<HTMLDivElement>(null)
  const newestUnsentKey = unsent.at(-1)?.key
  useEffect(() => {
    if (newestUnsentKey !== undefined) {
      scroller.current?.scrollTo({ top: scroller.current.scrollHeight })
    }
  }, [newestUnsentKey])

  return (
    <div ref={scroller} className='timeline' role='log' aria-label='Messages' tabIndex={0}>
      <ol>
        {thread && (
          <li className='question'>
            <small>{customer}</small>
            <p>{thread.question}</p>
          </li>
        )}
        {thread?.entries.map((entry, index) => (
          <li key={index} className={`entry ${entry.event}`} data-own={entry.author === ownName}>
            <small><b>{entry.author}</b> · {formatTime(entry.at)}</small>
            <p>{formatEntry(entry)}</p>
          </li>
        ))}
        {unsent.map((item) => (
          <li key={`unsent ${item.key}`} className={item.error ? 'unsent failed' : 'unsent'}>
            <small>{item.error ? 'Failed' : 'Sending…'}</small>
            <p>{item.message.text}</p>
            {item.error && (
              <footer>
                <span className='error' role='alert'>{formatReplyError(item.error)}</span>
                <button onClick={() => onEdit(item)}>Edit</button>
                <button onClick={() => onDiscard(item)}>Discard</button>
              </footer>
            )}
          </li>
        ))}
      </ol>
    </div>
  )
}
