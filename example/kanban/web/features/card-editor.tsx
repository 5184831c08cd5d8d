import { useMutation } from '@tanstack/react-query'
import { isDeclaredError } from 'fastify-websock/client'
import { useJoin } from 'fastify-websock/react'
import { useState } from 'react'
import { USER_NAMES } from '../../shared/users.ts'
import type { Board, Card, CardFields } from '../connection.ts'
import { useSession } from '../session.ts'
import { describeError } from '../ui/errors.tsx'
import { DueDate, Label } from './card-badges.tsx'
import { CardForm } from './card-form.tsx'

/** Tells this tab from the user's others, so that it can take over its lock after a reconnect. */
const TAB = crypto.getRandomValues(new Uint32Array(2)).join('-')

interface CardEditorProps {
  board: Board
  card: Card
  onDone: () => void
}

/** Holds the card's edit lock while it is mounted. The draft survives the loss of the lock. */
export function CardEditor ({ board, card, onDone }: CardEditorProps) {
  const { api } = useSession()
  const address = { boardId: card.boardId, cardId: card.id }
  const lock = useJoin(api.locks.hold, { ...address, tab: TAB })
  const update = useMutation({ mutationFn: api.cards.update, onSuccess: onDone })
  // `card` follows the edits of others, but the draft is based on the card as it was.
  const [original] = useState(card)

  const conflict = isDeclaredError(update.error, api.cards.update, 'CONFLICT')
    ? update.error.data.current
    : undefined

  function handleSubmit (fields: CardFields): void {
    // While the user sees a newer version, saving replaces that one.
    const { version } = conflict ?? original
    update.mutate({ ...address, version, fields })
  }

  return (
    <>
      {lock.status === 'rejoining' && (
        <p className='notice wait' role='status'>Reconnecting. Your draft is kept.</p>
      )}
      {lock.status === 'failed' && (
        <div className='notice bad with-action'>
          <p role='alert'>{describeError(lock.error)}</p>
          <button onClick={() => lock.rejoin()}>Try again</button>
        </div>
      )}
      <CardForm
        initial={original}
        members={board.members}
        error={conflict ? null : update.error}
        submitLabel={conflict ? 'Replace with mine' : 'Save'}
        canSubmit={lock.status === 'live' && !update.isPending}
        onSubmit={handleSubmit}
        onCancel={onDone}
      >
        {conflict && <Conflict current={conflict} />}
      </CardForm>
    </>
  )
}

function Conflict ({ current }: { current: Card }) {
  return (
    <div className='notice wait conflict' role='alert'>
      <p>{USER_NAMES[current.editedBy]} saved another version while you were editing:</p>
      <blockquote>
        <strong>{current.title}</strong>
        <p className='prose'>{current.description}</p>
        <div className='card-facts'>
          <Label card={current} />
          {current.assignee && <span className='badge'>{USER_NAMES[current.assignee]}</span>}
          <DueDate card={current} />
        </div>
      </blockquote>
    </div>
  )
}
