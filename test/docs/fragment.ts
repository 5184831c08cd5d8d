import { readPage } from '../helpers/manual/pages.ts'

const NAMED_IMPORTS = /^(import [^'{]*\{)([^}]*)(?=\} from )/gm

/**
 * Returns test/docs/fragments/<name>.txt with a block of the manual in place of `// FRAGMENT`.
 * If the block imports a name in braces, the fragment's own import of that name is left out.
 */
export function fillFragment (name: string, block: string): string {
  const fragment = readPage(`test/docs/fragments/${name}.txt`)
  if (!fragment.includes('// FRAGMENT')) throw new Error(`${name}.txt has no // FRAGMENT`)
  const imported = [...block.matchAll(NAMED_IMPORTS)]
    .flatMap(([, , list = '']) => list.split(',').map(nameOf))
  return fragment
    .replace(NAMED_IMPORTS, (_match, start: string, list: string) =>
      start + list.split(',').filter((entry) => !imported.includes(nameOf(entry))).join(','))
    .replace('// FRAGMENT', () => block)
}

function nameOf (entry: string): string {
  return entry.trim().replace(/^type /, '')
}
