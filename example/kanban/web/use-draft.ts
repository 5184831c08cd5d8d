import { useLayoutEffect, useRef, useSyncExternalStore } from 'react'
import type { Draft, Save } from './drafts.ts'
import { randomId } from './random-id.ts'
import { useSession } from './session.ts'

interface DraftOptions<Value> {
  /** Names the draft. All forms that use one key must have the same type of value. */
  key: string
  initial: Value
  /** What the page shows of the draft while its form is closed. */
  title: string
  textOf: (value: Value) => string
  /** Called if the form is on the screen when the draft has been saved. */
  onSaved?: () => void
}

/** The state of a form. It outlives the component, so a form that is reopened continues. */
export function useDraft<Value> ({ key, initial, title, textOf, onSaved }: DraftOptions<Value>) {
  const { drafts } = useSession()
  const draft = useSyncExternalStore(drafts.subscribe, () => {
    return drafts.getSnapshot().drafts.get(key) as Draft<Value> | undefined
  })
  const isPending = draft?.sending !== undefined

  const latestOnSaved = useRef(onSaved)
  useLayoutEffect(() => { latestOnSaved.current = onSaved })
  useLayoutEffect(() => drafts.attachForm(key, () => latestOnSaved.current?.()), [drafts, key])

  function createDraft (value: Value): Draft<Value> {
    return { value, title, text: textOf(value), ref: randomId(), error: draft?.error }
  }

  return {
    value: draft?.value ?? initial,
    error: draft?.error,
    /** While it is true, the draft can be neither changed nor sent again. */
    isPending,
    change (value: Value): void {
      if (!isPending) {
        drafts.set(key, createDraft(value))
      }
    },
    send (save: Save): void {
      if (!isPending) {
        void drafts.send(key, draft ?? createDraft(initial), save)
      }
    },
    discard: (): void => drafts.discard(key)
  }
}
