import { namedBlocksOf } from './pages.ts'

export type Library = 'typebox' | 'zod'

/**
 * Returns the files that a reader of the tutorial has after each numbered step.
 *
 * A named block is a whole file, or a diff of an earlier one. A name in the folder `zod/`
 * applies only to a reader who switches to zod after the last step.
 */
export function filesByStep (page: string, library: Library): Array<Map<string, string>> {
  const files = new Map<string, string>()
  const steps = page.split(/^## \d+\. /m).slice(1)
  return steps.map((step) => {
    for (const block of namedBlocksOf(step)) {
      if (block.name.startsWith('zod/') && library !== 'zod') continue
      const name = block.name.replace('zod/', '')
      const isDiff = /^[+-]/m.test(block.text)
      files.set(name, isDiff ? applyDiff(files.get(name) ?? '', block.text) : block.text)
    }
    return new Map(files)
  })
}

/** Applies hunks that are separated by `@@`. Throws unless each fits in exactly one place. */
export function applyDiff (source: string, diff: string): string {
  let result = `\n${source}`
  for (const hunk of diff.split('@@\n')) {
    const lines = hunk.trimEnd().split('\n')
    const without = (mark: string): string => {
      const kept = lines.filter((line) => !line.startsWith(mark)).map((line) => line.slice(1))
      return `\n${kept.join('\n')}\n`
    }
    const parts = result.split(without('+'))
    if (parts.length !== 2) {
      throw new Error(`This hunk fits in ${parts.length - 1} places:\n${hunk}`)
    }
    result = parts.join(without('-'))
  }
  return result.slice(1)
}
