'use strict'

// Builds the documentation site into docs/.vitepress/dist. The first run installs VitePress, and
// later runs need no network.
const { execFileSync } = require('node:child_process')
const { existsSync } = require('node:fs')
const { join } = require('node:path')

const folder = join(__dirname, '..', 'docs')
const run = (...args) => execFileSync('npm', args, { stdio: 'inherit' })

if (!existsSync(join(folder, 'node_modules/vitepress'))) run('ci', '--prefix', folder)
run('run', '--silent', '--prefix', folder, 'build')
