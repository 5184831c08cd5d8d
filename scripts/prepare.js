'use strict'

// Builds the package when a project installs it from a Git URL or a folder: package managers run
// `prepare` for those, but not `prepack`. An install inside this repository skips the build,
// because every command that needs `dist` builds it. INIT_CWD is where the install was started.
const { rmSync } = require('node:fs')
const { join } = require('node:path')
const { runNpm } = require('./run-npm.js')

const root = join(__dirname, '..')
if (!hasCompiler()) {
  // `npm ci --omit=dev`. For a Git URL, package managers do install the devDependencies.
  process.stderr.write('`dist` is not built, because the devDependencies are not installed\n')
} else if (process.env.INIT_CWD !== root) {
  // An earlier build may have left files whose source has since moved.
  rmSync(join(root, 'dist'), { recursive: true, force: true })
  process.stdout.write(runNpm(root, 'run', 'build'))
}

function hasCompiler () {
  try {
    return require.resolve('typescript') !== ''
  } catch {
    return false
  }
}
