import type { ChangeEvent, SelectHTMLAttributes } from 'react'

type NativeProps = Omit<SelectHTMLAttributes<HTMLSelectElement>, 'value' | 'onChange'>

interface SelectProps<Option> extends NativeProps {
  options: readonly Option[]
  value: Option
  nameOf: (option: Option) => string
  onChange: (option: Option) => void
}

/** A `<select>` that keeps the type of its options. */
export function Select<Option extends string | null> (props: SelectProps<Option>) {
  const { options, value, nameOf, onChange, ...native } = props

  function handleChange (event: ChangeEvent<HTMLSelectElement>): void {
    const option = options[event.target.selectedIndex]
    if (option !== undefined) {
      onChange(option)
    }
  }

  return (
    <select {...native} value={String(value)} onChange={handleChange}>
      {options.map((option) => (
        <option key={String(option)} value={String(option)}>{nameOf(option)}</option>
      ))}
    </select>
  )
}

export function capitalize (word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1)
}
