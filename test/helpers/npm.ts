export const { lockedVersionOf, runNpm } = require('../../scripts/run-npm.js') as {
  /** Returns the version of a package in this repository's package-lock.json. */
  lockedVersionOf: (name: string) => string
  /** Runs npm in a folder, on any operating system, and returns its standard output. */
  runNpm: (cwd: string, ...args: string[]) => string
}
