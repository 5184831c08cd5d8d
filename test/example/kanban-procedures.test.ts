import { readdirSync } from 'node:fs'
import { join } from 'node:path'

// Runs the unit tests of the kanban app, which are part of the example.
// Not with `import`: they use the built package, whose types would be merged with those of src/.
const FOLDER = join(__dirname, '../../example/kanban/test')

for (const name of readdirSync(FOLDER).filter((name) => name.endsWith('.test.ts'))) {
  require(join(FOLDER, name))
}
