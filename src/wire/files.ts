import { markDates, type MarkTree, type WithDates } from './dates.ts'

/** A call. `$files` marks the values that were a `File`, a `Blob` or a `FormData` when sent. */
export interface WithFiles {
  $files?: MarkTree
}

/** The tags, as in `[object File]`, of the values whose content no frame carries. */
export const FILE_TAGS: readonly string[] = ['File', 'Blob', 'FormData']

/**
 * Like `markDates`, and also adds `$files` if the input contains any. Only the server knows whether
 * the procedure needs such a value, so it decides whether the call fails.
 */
export function markCall<Frame extends object> (
  frame: Frame, isJson: boolean
): Frame & WithDates & WithFiles {
  let $files: MarkTree | undefined
  const marked = markDates(frame, isJson, (_value, tag, path) => {
    if (FILE_TAGS.includes(tag) && !path.includes('__proto__')) addMark($files ??= {}, path)
  })
  return $files === undefined ? marked : { ...marked, $files }
}

function addMark (tree: MarkTree, [key = '', ...rest]: ReadonlyArray<string | number>): void {
  if (!Object.hasOwn(tree, key)) tree[key] = rest.length === 0 ? 1 : {}
  const child = tree[key]
  if (typeof child === 'object') addMark(child, rest)
}
