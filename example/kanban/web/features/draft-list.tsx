import { useEffect, useSyncExternalStore } from 'react'
import type { Draft } from '../drafts.ts'
import { useSession } from '../session.ts'
import { describeSaveError, fieldErrorsOf } from '../ui/errors.tsx'

/** Shows the drafts whose forms are gone, and asks before the user leaves any draft behind. */
export function DraftList () {
  const { drafts } = useSession()
  const state = useSyncExternalStore(drafts.subscribe, drafts.getSnapshot)
  const hasText = drafts.hasText()
  useEffect(() => hasText ? confirmUnload() : undefined, [hasText])

  function handleDiscard (key: string, { title }: Draft): void {
    if (confirm(`Discard this draft?\n${title}`)) {
      drafts.discard(key)
    }
  }

  const listed = [...state.drafts].filter(([key, { text }]) => text && !state.forms.has(key))
  return (
    <ul className='drafts' aria-label='Drafts' aria-live='polite'>
      {listed.map(([key, draft]) => (
        <li key={key} className='notice wait'>
          <strong>{draft.title}</strong>
          <p className='prose'>{draft.text}</p>
          <small>{describeStatus(draft)}</small>
          <button onClick={() => handleDiscard(key, draft)}>Discard</button>
        </li>
      ))}
    </ul>
  )
}

/** Makes the browser ask before it unloads the page, until the returned function is called. */
function confirmUnload (): () => void {
  const ask = (event: Event): void => event.preventDefault()
  addEventListener('beforeunload', ask)
  return () => removeEventListener('beforeunload', ask)
}

function describeStatus ({ sending, error }: Draft): string {
  if (sending) {
    return 'Sending…'
  }
  if (error === undefined) {
    return 'Not saved'
  }
  return [...fieldErrorsOf(error).values()].join('. ') || describeSaveError(error)
}
