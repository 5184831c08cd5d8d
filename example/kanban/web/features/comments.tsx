import { useMutation } from '@tanstack/react-query'
import { useJoin } from 'fastify-websock/react'
import { useState, type FormEvent } from 'react'
import { MAX_INPUT_LENGTH } from '../../shared/limits.ts'
import { USER_NAMES } from '../../shared/users.ts'
import { useSession } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'
import { describeError, ErrorNotice, fieldErrorsOf } from '../ui/errors.tsx'
import { Field } from '../ui/field.tsx'
import { upsertInOrder } from './board-changes.ts'

const TIME_FORMAT = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeStyle: 'short' })

interface CardAddress {
  boardId: string
  cardId: string
}

export function Comments ({ boardId, cardId }: CardAddress) {
  const { api } = useSession()
  const { value: comments, status, error } = useJoin(api.comments.watch, { boardId, cardId }, {
    onMessage: (all, comment) => upsertInOrder(all, comment)
  })

  return (
    <section className='comments stack' aria-label='Comments'>
      <h3>
        Comments
        {status === 'joining' && <small>Loading…</small>}
        {status === 'rejoining' && <small>Reconnecting. New ones may be missing.</small>}
      </h3>
      <ErrorNotice error={error} />
      <ol aria-live='polite'>
        {comments?.map(({ id, author, text, at }) => (
          <li key={id}>
            <Avatar user={author} />
            <div>
              <strong>{USER_NAMES[author]}</strong> <small>{TIME_FORMAT.format(at)}</small>
              <p className='prose'>{text}</p>
            </div>
          </li>
        ))}
      </ol>
      <CommentForm boardId={boardId} cardId={cardId} />
    </section>
  )
}

/** Keeps the text until the server has confirmed it, however long the page is offline. */
function CommentForm ({ boardId, cardId }: CardAddress) {
  const { api } = useSession()
  const [draft, setDraft] = useState('')
  const add = useMutation({
    // `retry` sends it again after a reconnect, and the server still adds one comment.
    mutationFn: (text: string) => api.comments.add({ boardId, cardId, text }, { retry: true }),
    onSuccess: () => setDraft('')
  })
  const problem = add.error && (fieldErrorsOf(add.error).get('text') ?? describeError(add.error))

  function handleSubmit (event: FormEvent): void {
    event.preventDefault()
    if (!add.isPending) {
      add.mutate(draft)
    }
  }

  return (
    <form onSubmit={handleSubmit}>
      <Field label='Add a comment' error={problem ?? undefined}>
        {(control) => (
          <div className='inline'>
            <input
              {...control}
              autoComplete='off'
              maxLength={MAX_INPUT_LENGTH}
              readOnly={add.isPending}
              value={draft}
              onChange={(event) => setDraft(event.target.value)}
            />
            <button aria-disabled={add.isPending}>{add.isPending ? 'Sending…' : 'Send'}</button>
          </div>
        )}
      </Field>
    </form>
  )
}
