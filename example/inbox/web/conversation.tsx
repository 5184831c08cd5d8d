import { useEffect, useRef } from 'react'
import type { Summary } from '../server/schema.ts'
import { Composer } from './composer.tsx'
import { formatError } from './format.ts'
import { useJoin } from './hooks.ts'
import type { Session } from './session.ts'
import { threadReducer } from './thread.ts'
import { Timeline, type Say } from './timeline.tsx'
import { TypingIndicator, useTypingSignal } from './typing.tsx'
import type { Outbox, Unsent } from './use-outbox.ts'
import { VoucherForm } from './voucher-form.tsx'

interface Props {
  session: Session
  summary: Summary
  outbox: Outbox<Say>
  draft: string
  onDraftChange: (text: string) => void
}

export function Conversation ({ session, summary, outbox, draft, onDraftChange }: Props) {
  const { client, account } = session
  const { id, customer, subject } = summary
  const { value: thread, error } = useJoin(client, { event: 'open', id }, threadReducer)
  const colleagues = thread?.viewers.filter((name) => name !== account.name) ?? []
  const signalTyping = useTypingSignal(client, id)
  const field = useRef<HTMLTextAreaElement>(null)

  // On a narrow screen the list is now hidden, and with it the link that had the focus.
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    heading.current?.focus()
  }, [])

  function handleChange (text: string): void {
    onDraftChange(text)
    signalTyping()
  }

  function handleSend (text: string): void {
    outbox.submit({ event: 'say', id, text })
    onDraftChange('')
  }

  function handleDiscard ({ key }: Unsent<Say>): void {
    outbox.remove(key)
    field.current?.focus()
  }

  function handleEdit (item: Unsent<Say>): void {
    onDraftChange(draft === '' ? item.message.text : `${item.message.text}\n${draft}`)
    handleDiscard(item)
  }

  return (
    <main className='conversation'>
      <header>
        <a className='back' href='#' aria-label='Back to the list'>←</a>
        <div>
          <h2 ref={heading} tabIndex={-1}>{subject}</h2>
          <small className='viewers'>
            {colleagues.length > 0 && `Also here: ${colleagues.join(', ')}`}
            {thread && colleagues.length === 0 && 'Only you are here'}
          </small>
        </div>
        {!error && <VoucherForm client={client} id={id} />}
      </header>
      <Timeline
        customer={customer}
        ownName={account.name}
        thread={thread}
        unsent={outbox.unsent.filter(({ message }) => message.id === id)}
        onEdit={handleEdit}
        onDiscard={handleDiscard}
      />
      <TypingIndicator names={colleagues} signals={thread?.typingSignals ?? {}} />
      {error
        ? <p className='error ended' role='alert'>{formatError(error)}</p>
        : <Composer fieldRef={field} text={draft} onChange={handleChange} onSend={handleSend} />}
    </main>
  )
}
