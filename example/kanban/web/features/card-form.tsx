import { useEffect, useRef, useState, type FormEvent, type ReactNode } from 'react'
import { LABELS } from '../../shared/board.ts'
import { MAX_INPUT_LENGTH } from '../../shared/limits.ts'
import { USER_IDS, USER_NAMES } from '../../shared/users.ts'
import type { Board, CardFields } from '../connection.ts'
import { fieldErrorsOf, SaveErrorNotice } from '../ui/errors.tsx'
import { Field } from '../ui/field.tsx'
import { capitalize, Select } from '../ui/select.tsx'

interface CardFormProps {
  fields: CardFields
  members: Board['members']
  /** Why the last submission failed. The form has no rules of its own: the server's schema does. */
  error: Error | undefined
  submitLabel: string
  isPending: boolean
  canSubmit: boolean
  onChange: (fields: CardFields) => void
  onSubmit: () => void
  onCancel: () => void
  /** Shown directly above the buttons, where it is in view on a small screen too. */
  children?: ReactNode
}

export function CardForm (props: CardFormProps) {
  const { fields, members, error, submitLabel, isPending, children } = props
  const { onChange, onSubmit, onCancel } = props
  const { title, description, label, assignee, dueAt } = fields
  const canSubmit = props.canSubmit && !isPending

  // The date input holds its own value, because a date that is half typed has none.
  const [initialDay] = useState(dueAt?.toISOString().split('T')[0])
  const titleInput = useRef<HTMLInputElement>(null)
  useEffect(() => {
    // In a form that is already filled in, a second Enter would submit it.
    if (titleInput.current?.value === '') {
      titleInput.current.focus()
    }
  }, [])

  const fieldErrors = fieldErrorsOf(error)
  const assignees = USER_IDS.filter((user) => {
    return user === assignee || members.some((member) => member.user === user)
  })

  function handleSubmit (event: FormEvent): void {
    event.preventDefault()
    if (canSubmit) {
      onSubmit()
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
            readOnly={isPending}
            value={title}
            onChange={(event) => onChange({ ...fields, title: event.target.value })}
          />
        )}
      </Field>
      <Field label='Description' error={fieldErrors.get('description')}>
        {(control) => (
          <textarea
            {...control}
            rows={3}
            maxLength={MAX_INPUT_LENGTH}
            readOnly={isPending}
            value={description}
            onChange={(event) => onChange({ ...fields, description: event.target.value })}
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
              onChange={(chosen) => onChange({ ...fields, label: chosen })}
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
              onChange={(chosen) => onChange({ ...fields, assignee: chosen })}
            />
          )}
        </Field>
        <Field label='Due date' error={fieldErrors.get('dueAt')}>
          {(control) => (
            <input
              {...control}
              type='date'
              readOnly={isPending}
              defaultValue={initialDay}
              onChange={(event) => onChange({ ...fields, dueAt: event.target.valueAsDate })}
            />
          )}
        </Field>
      </div>
      {fieldErrors.size === 0 && <SaveErrorNotice error={error} />}
      {children}
      <div className='actions'>
        <button className='primary' aria-disabled={!canSubmit}>{submitLabel}</button>
        <button type='button' className='quiet' onClick={onCancel}>Cancel</button>
      </div>
    </form>
  )
}

/** What a user has typed into the form. */
export function textOfCard ({ title, description }: CardFields): string {
  return `${title}\n${description}`.trim()
}
