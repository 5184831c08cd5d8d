import { useId, type ReactNode } from 'react'

interface ControlProps {
  id: string
  'aria-invalid': boolean
  'aria-describedby': string
}

interface FieldProps {
  label: string
  error?: string | undefined
  /** Renders the control, with the attributes that link it to its label and its error. */
  children: (props: ControlProps) => ReactNode
}

export function Field ({ label, error, children }: FieldProps) {
  const id = useId()
  const errorId = `${id}-error`
  return (
    <div className='field'>
      <label htmlFor={id}>{label}</label>
      {children({ id, 'aria-invalid': error !== undefined, 'aria-describedby': errorId })}
      {error && <p id={errorId} className='field-error' role='alert'>{error}</p>}
    </div>
  )
}
