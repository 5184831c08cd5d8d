import { useEffect, useState, useSyncExternalStore } from 'react'
import type { Summary } from '../server/schema.ts'
import { ConversationList } from './conversation-list.tsx'
import { Conversation } from './conversation.tsx'
import { Header } from './header.tsx'
import { useJoin } from './hooks.ts'
import type { Session } from './session.ts'
import type { Say } from './timeline.tsx'
import { useOutbox } from './use-outbox.ts'

interface Props {
  session: Session
  onLogout: () => void
}

/** The app of one user. It holds the drafts and unsent messages, so they end with the login. */
export function Inbox ({ session, onLogout }: Props) {
  const { client } = session
  const [drafts, setDrafts] = useState<Record<string, string>>({})
  const outbox = useOutbox((message: Say) => client.request(message, { retry: true }))
  const hasUnsent = outbox.unsent.length > 0
  useUnloadWarning(hasUnsent)

  const { value: conversations } = useJoin(client, { event: 'list' }, {
    onJoin: (result): Summary[] => result,
    onMessage: (current) => current
  })
  const selectedId = useLocationHash()
  const selected = conversations && findSelected(conversations, selectedId)

  function handleLogout (): void {
    if (!hasUnsent || window.confirm('Log out and discard your unsent messages?')) {
      onLogout()
    }
  }

  return (
    <div className='inbox' data-screen={selected ? 'conversation' : 'list'}>
      <Header session={session} onLogout={handleLogout} />
      <ConversationList
        client={client}
        conversations={conversations ?? []}
        selectedId={selectedId}
        unsent={outbox.unsent}
      />
      {selected === undefined && <main className='placeholder'>Select a conversation.</main>}
      {selected && (
        <Conversation
          key={selected.id}
          session={session}
          summary={selected}
          outbox={outbox}
          draft={drafts[selected.id] ?? ''}
          onDraftChange={(text) => setDrafts((all) => ({ ...all, [selected.id]: text }))}
        />
      )}
    </div>
  )
}

/** A link can name a conversation that is not listed. Its join then fails, and shows the reason. */
function findSelected (conversations: Summary[], selectedId: string): Summary | undefined {
  if (selectedId === '') {
    return undefined
  }
  const unlisted = { id: selectedId, customer: '', subject: 'Conversation' }
  return conversations.find(({ id }) => id === selectedId) ?? unlisted
}

/** The part of the URL after `#`, so that links and the back button select a conversation. */
function useLocationHash (): string {
  return useSyncExternalStore(subscribeToHash, () => location.hash.slice(1))
}

function subscribeToHash (listener: () => void): () => void {
  window.addEventListener('hashchange', listener)
  return () => window.removeEventListener('hashchange', listener)
}

/** Makes the browser ask before a reload, because unsent messages are only in memory. */
function useUnloadWarning (isEnabled: boolean): void {
  useEffect(() => {
    if (!isEnabled) {
      return
    }
    const warn = (event: BeforeUnloadEvent): void => event.preventDefault()
    window.addEventListener('beforeunload', warn)
    return () => window.removeEventListener('beforeunload', warn)
  }, [isEnabled])
}
