import { useEffect, useRef, useState, type FormEvent, type ReactNode } from 'react'
import { LABELS } from '../../shared/board.ts'
import { MAX_INPUT_LENGTH } from '../../shared/limits.ts'
import { USER_IDS, USER_NAMES } from '../../shared/users.ts'
import type { Board, CardFields } from '../connection.ts'
import { ErrorNotice, fieldErrorsOf } from '../ui/errors.tsx'
import { Field } from '../ui/field.tsx'
import { capitalize, Select } from '../ui/select.tsx'

interface CardFormProps {
  initial: CardFields
  members: Board['members']
  /** Why the last submission failed. The form has no rules of its own: the server's schema does. */
  error: Error | null
  submitLabel: string
  canSubmit: boolean
  onSubmit: (fields: CardFields) => void
  onCancel: () => void
  /** Shown directly above the buttons, where it is in view on a small screen too. */
  children?: ReactNode
}

export function CardForm (props: CardFormProps) {
  const { initial, members, error, submitLabel, canSubmit, onSubmit, onCancel, children } = props
  const [title, setTitle] = useState(initial.title)
  const [description, setDescription] = useState(initial.description)
  const [label, setLabel] = useState(initial.label)
  const [assignee, setAssignee] = useState(initial.assignee)
  const [dueAt, setDueAt] = useState(initial.dueAt)

  const titleInput = useRef<HTMLInputElement>(null)
  useEffect(() => titleInput.current?.focus(), [])

  const fieldErrors = fieldErrorsOf(error)
  const assignees = USER_IDS.filter((user) => {
    return user === assignee || members.some((member) => member.user === user)
  })

  function handleSubmit (event: FormEvent): void {
    event.preventDefault()
    if (canSubmit) {
      onSubmit({ title, description, label, assignee, dueAt })
    }
  }

  return (
    <form className='stack' onSubmit={handleSubmit}>
      <Field label='Title' error={fieldErrors.get('title')}>
        {(control) => (
          <input
            {...control}
            ref={titleInput}
            maxLength={MAX_INPUT_LENGTH}
            value={title}
            onChange={(event) => setTitle(event.target.value)}
          />
        )}
      </Field>
      <Field label='Description' error={fieldErrors.get('description')}>
        {(control) => (
          <textarea
            {...control}
            rows={3}
            maxLength={MAX_INPUT_LENGTH}
            value={description}
            onChange={(event) => setDescription(event.target.value)}
          />
        )}
      </Field>
      <div className='field-row'>
        <Field label='Label'>
          {(control) => (
            <Select
              {...control}
              options={LABELS}
              value={label}
              nameOf={capitalize}
              onChange={setLabel}
            />
          )}
        </Field>
        <Field label='Assignee'>
          {(control) => (
            <Select
              {...control}
              options={[null, ...assignees]}
              value={assignee}
              nameOf={(user) => user === null ? 'Nobody' : USER_NAMES[user]}
              onChange={setAssignee}
            />
          )}
        </Field>
        <Field label='Due date' error={fieldErrors.get('dueAt')}>
          {(control) => (
            <input
              {...control}
              type='date'
              defaultValue={initial.dueAt?.toISOString().split('T')[0]}
              onChange={(event) => setDueAt(event.target.valueAsDate)}
            />
          )}
        </Field>
      </div>
      {fieldErrors.size === 0 && <ErrorNotice error={error} />}
      {children}
      <div className='actions'>
        <button className='primary' aria-disabled={!canSubmit}>{submitLabel}</button>
        <button type='button' className='quiet' onClick={onCancel}>Cancel</button>
      </div>
    </form>
  )
}
