'use strict'

// Builds the documentation site into docs/.vitepress/dist. The first run installs VitePress, and
// later runs need no network.
const { existsSync } = require('node:fs')
const { join } = require('node:path')
const { runNpm } = require('./run-npm.js')

const folder = join(__dirname, '..', 'docs')
const run = (...args) => process.stdout.write(runNpm(folder, ...args))

if (!existsSync(join(folder, 'node_modules/vitepress'))) run('ci')
run('run', '--silent', 'build')
