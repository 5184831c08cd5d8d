// Builds the package when a project installs it from a Git URL or a folder: package managers run
// `prepare` for those, but not `prepack`. An install inside this repository skips the build,
// because every command that needs `dist` builds it. INIT_CWD is where the install was started.
import { join } from 'node:path'
import { runNpm } from './run-npm.ts'

const root = join(import.meta.dirname, '..')
if (!hasBundler()) {
  // `npm ci --omit=dev`. For a Git URL, package managers do install the devDependencies.
  process.stderr.write('`dist` is not built, because the devDependencies are not installed\n')
} else if (process.env.INIT_CWD !== root) {
  process.stdout.write(runNpm(root, 'run', 'build'))
}

function hasBundler () {
  try {
    return import.meta.resolve('rolldown') !== ''
  } catch {
    return false
  }
}
