import type { Summary } from '../server/schema.ts'
import { Avatar } from './avatar.tsx'
import { formatEntry, formatError } from './format.ts'
import { useJoin } from './hooks.ts'
import type { InboxClient } from './session.ts'
import type { Say } from './timeline.tsx'
import type { Unsent } from './use-outbox.ts'

interface ListProps {
  client: InboxClient
  conversations: Summary[]
  selectedId: string
  unsent: Array<Unsent<Say>>
}

export function ConversationList ({ client, conversations, selectedId, unsent }: ListProps) {
  return (
    <nav aria-label='Conversations'>
      <ul>
        {conversations.map((summary) => (
          <Row
            key={summary.id}
            client={client}
            summary={summary}
            isSelected={summary.id === selectedId}
            unsentCount={unsent.filter(({ message }) => message.id === summary.id).length}
          />
        ))}
      </ul>
    </nav>
  )
}

interface RowProps {
  client: InboxClient
  summary: Summary
  isSelected: boolean
  unsentCount: number
}

/** A link to a conversation with its newest entry. Each row has a join of its own. */
function Row ({ client, summary, isSelected, unsentCount }: RowProps) {
  const { id, customer, subject } = summary
  const preview = useJoin(client, { event: 'preview', id }, {
    onJoin: ({ question }, previous?: string) => previous ?? question,
    onMessage (text, message) {
      const isEntry = message.event === 'said' || message.event === 'voucherSent'
      return isEntry ? `${message.author}: ${formatEntry(message)}` : text
    }
  })

  return (
    <li>
      <a href={`#${id}`} aria-current={isSelected ? 'page' : undefined}>
        <Avatar name={customer} />
        <strong>{customer}</strong>
        {unsentCount > 0 && <span className='badge'>{unsentCount} unsent</span>}
        <span className='subject'>{subject}</span>
        <small className='preview'>
          {preview.value ?? (preview.error && formatError(preview.error))}
        </small>
      </a>
    </li>
  )
}
