/** Runs npm in a folder, on any operating system, and returns its standard output. */
export const { runNpm } = require('../../scripts/run-npm.js') as {
  runNpm: (cwd: string, ...args: string[]) => string
}
