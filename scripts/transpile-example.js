'use strict'

// Compiles the examples into example/dist, without a type check.
const { mkdirSync, readdirSync, readFileSync, writeFileSync } = require('node:fs')
const { dirname, join } = require('node:path')
const { transformSync } = require('esbuild')

const folder = join(__dirname, '../example')
const target = join(folder, 'dist')
for (const name of readdirSync(folder, { recursive: true })) {
  // The production app is an ES module project, which Node runs as it is.
  if (!name.endsWith('.ts') || /^(dist|production)/.test(name)) continue
  const options = { loader: 'ts', format: 'cjs', platform: 'node', target: 'es2022' }
  const { code } = transformSync(readFileSync(join(folder, name), 'utf8'), options)
  const path = join(target, name.replace(/ts$/, 'js'))
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, code.replace(/\b((?:require|import)\("\.[^"]+)\.ts"\)/g, '$1.js")'))
}
