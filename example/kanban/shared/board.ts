export const COLUMNS = ['todo', 'doing', 'done'] as const
export type Column = typeof COLUMNS[number]

export const COLUMN_NAMES: Readonly<Record<Column, string>> = {
  todo: 'To do',
  doing: 'In progress',
  done: 'Done'
}

/** The number of cards that a column accepts, if it has a limit of its own. */
export const COLUMN_LIMITS: Readonly<Partial<Record<Column, number>>> = { doing: 3 }

export const LABELS = ['feature', 'bug', 'design', 'chore'] as const
