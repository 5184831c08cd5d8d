// Builds the documentation site into docs/.vitepress/dist. The first run installs VitePress, and
// later runs need no network.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { runNpm } from './run-npm.ts'

const folder = join(import.meta.dirname, '..', 'docs')
const run = (...args) => process.stdout.write(runNpm(folder, ...args))

if (!existsSync(join(folder, 'node_modules/vitepress'))) run('ci')
run('run', '--silent', 'build')
