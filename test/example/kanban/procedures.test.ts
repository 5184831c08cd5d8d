import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

// Runs the unit tests of the kanban app, which are part of the example.
// Not by name: they use the built package, whose types would be merged with those of src/.
const FOLDER = join(import.meta.dirname, '../../../example/kanban/test')

for (const name of readdirSync(FOLDER).filter((name) => name.endsWith('.test.ts'))) {
  // eslint-disable-next-line no-restricted-syntax -- tap ends early only after a root teardown
  await import(pathToFileURL(join(FOLDER, name)).href)
}
