import { execFileSync, type ExecFileSyncOptionsWithStringEncoding } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/**
 * Runs npm in a folder and returns its standard output. Throws if it fails.
 *
 * On Windows, `npm` is a batch file that Node can start only through a shell, which would
 * reinterpret the arguments. So there this runs npm's own script with the current Node.
 */
export function runNpm (cwd: string, ...args: string[]): string {
  const options: ExecFileSyncOptionsWithStringEncoding =
    { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }
  if (process.platform !== 'win32') return execFileSync('npm', args, options)
  return execFileSync(process.execPath, [findNpmScript(), ...args], options)
}

/** Prefers the npm that started this process, then the one that ships with Node. */
function findNpmScript (): string {
  const running = process.env.npm_execpath ?? ''
  if (basename(running) === 'npm-cli.js') return running
  return join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js')
}

/** Returns the version of a package in this repository's package-lock.json. */
export function lockedVersionOf (name: string): string {
  const lock = readFileSync(join(import.meta.dirname, '../package-lock.json'), 'utf8')
  const locked = JSON.parse(lock).packages[`node_modules/${name}`]
  if (locked === undefined) throw new Error(`${name} is not in package-lock.json`)
  return locked.version
}
