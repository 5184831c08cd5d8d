'use strict'

const { existsSync } = require('node:fs')
const { join } = require('node:path')
const { runNpm } = require('../../scripts/run-npm.ts')

const BENCH = join(__dirname, '..')

/**
 * Installs the libraries to compare with, unless they are installed. Throws if npm fails. Peers
 * that do not install everywhere are optional dependencies.
 */
function installPeers () {
  if (existsSync(join(BENCH, 'node_modules'))) return
  console.error('Installing the peers: npm ci --prefix bench')
  process.stderr.write(runNpm(BENCH, 'ci', '--no-audit', '--no-fund'))
}

module.exports = { installPeers }
