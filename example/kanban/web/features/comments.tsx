import { useJoin } from 'fastify-websock/react'
import type { FormEvent } from 'react'
import { MAX_INPUT_LENGTH } from '../../shared/limits.ts'
import { USER_NAMES } from '../../shared/users.ts'
import type { Card } from '../connection.ts'
import { useSession } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'
import { describeSaveError, ErrorNotice, fieldErrorsOf } from '../ui/errors.tsx'
import { Field } from '../ui/field.tsx'
import { useDraft } from '../use-draft.ts'
import { upsertInOrder } from './board-changes.ts'

const TIME_FORMAT = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeStyle: 'short' })

export function Comments ({ card }: { card: Card }) {
  const { api } = useSession()
  const address = { boardId: card.boardId, cardId: card.id }
  const { value: comments, status, error } = useJoin(api.comments.watch, address, {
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
      <CommentForm card={card} />
    </section>
  )
}

/** Keeps the text until the server has confirmed it, however long the page is offline. */
function CommentForm ({ card }: { card: Card }) {
  const { api } = useSession()
  const { value, error, isPending, change, send } = useDraft({
    key: `comment ${card.id}`,
    initial: '',
    title: `Comment on “${card.title}”`,
    textOf: (text) => text.trim()
  })
  const problem = error && (fieldErrorsOf(error).get('text') ?? describeSaveError(error))

  function handleSubmit (event: FormEvent): void {
    event.preventDefault()
    const input = { boardId: card.boardId, cardId: card.id, text: value }
    // `retry` sends it again after a reconnect, and the server still adds one comment.
    send((options) => api.comments.add(input, { ...options, retry: true }))
  }

  return (
    <form onSubmit={handleSubmit}>
      <Field label='Add a comment' error={problem}>
        {(control) => (
          <div className='inline'>
            <input
              {...control}
              autoComplete='off'
              maxLength={MAX_INPUT_LENGTH}
              readOnly={isPending}
              value={value}
              onChange={(event) => change(event.target.value)}
            />
            <button aria-disabled={isPending}>{isPending ? 'Sending…' : 'Send'}</button>
          </div>
        )}
      </Field>
    </form>
  )
}
