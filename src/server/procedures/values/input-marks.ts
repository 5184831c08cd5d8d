import { isObject } from '../../../wire/objects.ts'
import type { InputFrame } from '../compiled.ts'

type Fields = Record<string, unknown>

/** A place in the input of a call that `$dates` mentions. */
export class Mark {
  readonly #holder: Fields
  readonly #key: string
  /** The place of the holder. Undefined for the whole input. */
  readonly #parent: Mark | undefined

  constructor (holder: Fields, key: string, parent: Mark | undefined) {
    this.#holder = holder
    this.#key = key
    this.#parent = parent
  }

  get value (): unknown { return this.#holder[this.#key] }

  /** The keys that lead from the input to this place. */
  get path (): string[] {
    // The client chooses the depth, so each level adds to one array instead of copying it.
    const path = this.#parent?.path
    path?.push(this.#key)
    return path ?? []
  }

  replace (value: unknown): void { this.#holder[this.#key] = value }
}

/**
 * Lists the values of an input that a tree marks with `1`. The client chose the tree, so it is
 * followed only into the input and only through own properties, without recursion.
 */
export function findMarks (frame: InputFrame, tree: unknown): Mark[] {
  if (!isObject(tree) || !Object.hasOwn(frame, 'input')) return []
  const marks: Mark[] = []
  const pending: Array<[Mark, unknown]> =
    [[new Mark(frame as Fields, 'input', undefined), tree.input]]
  // The loop also visits the entries that it adds.
  for (const [place, branch] of pending) {
    const { value } = place
    if (branch === 1) marks.push(place)
    if (!isObject(branch) || !isObject(value)) continue
    for (const key of Object.keys(branch)) {
      if (key === '__proto__' || !Object.hasOwn(value, key)) continue
      pending.push([new Mark(value, key, place), branch[key]])
    }
  }
  return marks
}
