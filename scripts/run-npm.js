'use strict'

const { execFileSync } = require('node:child_process')
const { basename, dirname, join } = require('node:path')

/**
 * Runs npm in a folder and returns its standard output. Throws if it fails.
 *
 * On Windows, `npm` is a batch file that Node can start only through a shell, which would
 * reinterpret the arguments. So there this runs npm's own script with the current Node.
 */
function runNpm (cwd, ...args) {
  const options = { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }
  if (process.platform !== 'win32') return execFileSync('npm', args, options)
  return execFileSync(process.execPath, [findNpmScript(), ...args], options)
}

/** Prefers the npm that started this process, then the one that ships with Node. */
function findNpmScript () {
  const running = process.env.npm_execpath ?? ''
  if (basename(running) === 'npm-cli.js') return running
  return join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js')
}

/** Returns the version of a package in this repository's package-lock.json. */
function lockedVersionOf (name) {
  const locked = require('../package-lock.json').packages[`node_modules/${name}`]
  if (locked === undefined) throw new Error(`${name} is not in package-lock.json`)
  return locked.version
}

module.exports = { lockedVersionOf, runNpm }
