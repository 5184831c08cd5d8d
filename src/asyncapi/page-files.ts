import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Returns the contents of the page's files by name. In `dist`, scripts/write-page.js replaces this
 * module with one that embeds them, so that the page also works in a bundled server.
 */
export function readPageFiles (): ReadonlyMap<string, string> {
  const folder = join(__dirname, 'page')
  return new Map(
    readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'utf8')])
  )
}
