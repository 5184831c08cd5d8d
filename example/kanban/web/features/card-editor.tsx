import { isDeclaredError } from 'fastify-websock/client'
import { useJoin } from 'fastify-websock/react'
import { useState } from 'react'
import { USER_NAMES, type UserId } from '../../shared/users.ts'
import type { Board, Card, CardFields } from '../connection.ts'
import { randomId } from '../random-id.ts'
import { useSession } from '../session.ts'
import { describeError } from '../ui/errors.tsx'
import { useDraft } from '../use-draft.ts'
import { DueDate, Label } from './card-badges.tsx'
import { CardForm, textOfCard } from './card-form.tsx'

/** Tells this tab from the user's others, so that it can take over its lock after a reconnect. */
const TAB = randomId()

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
  const hasLock = lock.status === 'live'
  // `card` follows the edits of others, but the draft is based on the card as it was.
  const [initial] = useState({ version: card.version, fields: fieldsOf(card) })
  const draft = useDraft({
    key: `edit ${card.id}`,
    initial,
    title: `Changes to “${card.title}”`,
    textOf: ({ fields }) => textOfCard(fields),
    onSaved: onDone
  })

  const conflict = isDeclaredError(draft.error, api.cards.update, 'CONFLICT')
    ? draft.error.data.current
    : undefined

  /** Saves the draft in place of this version of the card. */
  function save ({ version }: Pick<Card, 'version'>): void {
    const input = { ...address, version, fields: draft.value.fields }
    draft.send((options) => api.cards.update(input, options))
  }

  function handleCancel (): void {
    draft.discard()
    onDone()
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
        fields={draft.value.fields}
        members={board.members}
        error={conflict ? undefined : draft.error}
        submitLabel='Save'
        isPending={draft.isPending}
        canSubmit={hasLock && !conflict}
        onChange={(fields) => draft.change({ ...draft.value, fields })}
        onSubmit={() => save(draft.value)}
        onCancel={handleCancel}
      >
        {conflict && (
          <Conflict current={conflict} canReplace={hasLock} onReplace={() => save(conflict)} />
        )}
      </CardForm>
    </>
  )
}

function fieldsOf ({ title, description, label, assignee, dueAt }: Card): CardFields {
  return { title, description, label, assignee, dueAt }
}

interface ConflictProps {
  current: Card
  canReplace: boolean
  onReplace: () => void
}

/** Has a button of its own, so that a second press on Save replaces nothing. */
function Conflict ({ current, canReplace, onReplace }: ConflictProps) {
  const { user } = useSession()
  return (
    <div className='notice wait conflict' role='alert'>
      <p>{describeConflict(current, user)}</p>
      <blockquote>
        <strong>{current.title}</strong>
        <p className='prose'>{current.description}</p>
        <div className='card-facts'>
          <Label card={current} />
          {current.assignee && <span className='badge'>{USER_NAMES[current.assignee]}</span>}
          <DueDate card={current} />
        </div>
      </blockquote>
      <button type='button' disabled={!canReplace} onClick={onReplace}>Replace with mine</button>
    </div>
  )
}

function describeConflict ({ editedBy }: Card, user: UserId): string {
  // Only a reset leads from an edited card back to one that nobody has edited.
  if (editedBy === null) {
    return 'A restart of the server has reset this card to:'
  }
  return editedBy === user
    ? 'You have saved another version since you began this draft:'
    : `${USER_NAMES[editedBy]} saved another version while you were editing:`
}
