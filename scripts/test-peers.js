'use strict'

// Installs the packed package into an empty folder for each set of peer versions, and runs a server
// and a client there, as an ES module and as CommonJS. It also checks the package's declarations
// with the newest TypeScript and @types/node. Then it compiles and runs the apps in
// scripts/older-versions, on TypeScript 5, zod 3, TypeBox 0.34 and prom-client 14.
//
// `npm run test:peers` uses the lowest and the newest supported versions.
// `npm run test:peers -- --lowest` uses only versions that package.json, package-lock.json and
// .ci/versions name, so that no new release of those packages can change the result.
// `npm run test:peers -- 5.12.10` uses that version of Fastify, and skips the older versions.
const { execFileSync, spawnSync } = require('node:child_process')
const { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } = require('node:fs')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const { parseEnv } = require('node:util')
const { peerDependencies } = require('../package.json')
const { lockedVersionOf, runNpm } = require('./run-npm.js')

const root = join(__dirname, '..')
const isPinned = process.argv.includes('--lowest')
const pins = parseEnv(readFileSync(join(root, '.ci/versions'), 'utf8'))
const lowest = /\d+\.\d+\.\d+/.exec(peerDependencies.fastify)[0]
const newest = /\d+\.\d+\.\d+-[\w.]+/.exec(peerDependencies.fastify)[0]
const LOWEST = { fastify: lowest, typebox: pins.TYPEBOX_1 }
const SETS = [LOWEST, { fastify: '5', typebox: '1' }, { fastify: newest, typebox: '1' }]

const OLDER_LOWEST = {
  fastify: lowest,
  typescript: pins.TYPESCRIPT_5_4,
  zod: pins.ZOD_3,
  'fastify-type-provider-zod': pins.ZOD_3_PROVIDER,
  'zod-to-json-schema': pins.ZOD_TO_JSON_SCHEMA,
  '@sinclair/typebox': pins.TYPEBOX_0_34,
  '@fastify/type-provider-typebox': pins.TYPEBOX_0_34_PROVIDER,
  'prom-client': pins.PROM_CLIENT_14
}
const OLDER_PINNED = [OLDER_LOWEST, { ...OLDER_LOWEST, typescript: pins.TYPESCRIPT_5_9 }]
const OLDER_NEWEST = {
  fastify: '5',
  typescript: '5',
  zod: '3',
  'fastify-type-provider-zod': '4',
  '@sinclair/typebox': '0.34',
  '@fastify/type-provider-typebox': '5',
  'prom-client': '14'
}
const OLDER_APPS = ['zod', 'typebox', 'metrics']

const BODY = `
async function main () {
  const app = Fastify()
  await app.register(websock)
  app.get('/', {
    schema: {
      websocket: {
        receive: Type.Object({ n: Type.Integer() }),
        send: Type.Object({ n: Type.Integer() })
      }
    },
    websocketHandler: { handleIn: ({ n }, _state, ws) => ws.push({ n: n + 1 }) }
  })
  const client = await connect(app, '/')
  client.send({ n: 1 })
  const { n } = await client.next()
  await app.close()
  if (n !== 2) throw new Error('got ' + n)
}
main().catch((error) => { console.error(error); process.exit(1) })
`
const PROGRAMS = {
  'server.mjs': `import Fastify from 'fastify'
import websock from 'fastify-websock'
import { connect } from 'fastify-websock/testing'
import { Type } from 'typebox'
${BODY}`,
  // TypeBox 1.0 cannot be loaded with `require`.
  'server.cjs': `const Fastify = require('fastify')
const websock = require('fastify-websock')
const { connect } = require('fastify-websock/testing')
let Type
${BODY.replace('const app =', "({ Type } = await import('typebox'))\n  const app =")}`
}

const folder = mkdtempSync(join(tmpdir(), 'fastify-websock-peers-'))
try {
  const [{ filename }] = JSON.parse(
    runNpm(root, 'pack', '--json', '--ignore-scripts', '--pack-destination', folder)
  )
  const tarball = join(folder, filename)
  for (const set of selectSets()) tryPeers(tarball, set)
  for (const set of selectOlderSets()) tryOlderVersions(tarball, set)
} finally {
  rmSync(folder, { recursive: true, force: true })
}

function selectSets () {
  if (isPinned) return [LOWEST]
  const asked = process.argv.slice(2).map((fastify) => ({ fastify, typebox: '1' }))
  return asked.length > 0 ? asked : SETS
}

function selectOlderSets () {
  if (isPinned) return OLDER_PINNED
  return process.argv.length > 2 ? [] : [...OLDER_PINNED, OLDER_NEWEST]
}

/** Prints one line on success. Throws, with the program's output, on failure. */
function tryPeers (tarball, versions) {
  const consumer = install(tarball, versions)
  for (const [name, text] of Object.entries(PROGRAMS)) {
    writeFileSync(join(consumer, name), text)
    runNode(consumer, name)
  }
  checkDeclarations(consumer)
  report(consumer, [...Object.keys(versions), 'typescript', '@types/node'], Object.keys(PROGRAMS))
}

/** Like `tryPeers`, for the apps in scripts/older-versions. */
function tryOlderVersions (tarball, versions) {
  const consumer = install(tarball, { ...versions, '@types/node': lockedVersionOf('@types/node') })
  cpSync(join(__dirname, 'older-versions'), consumer, { recursive: true })
  const sources = OLDER_APPS.map((name) => `${name}.ts`)
  runNode(consumer, 'node_modules/typescript/bin/tsc', '--strict', '--skipLibCheck',
    '--module', 'nodenext', '--target', 'es2022', ...sources)
  for (const name of OLDER_APPS) runNode(consumer, `${name}.js`)
  report(consumer, Object.keys(versions), sources)
}

/** Installs the tarball beside these versions in a new project, and returns its folder. */
function install (tarball, versions) {
  const consumer = mkdtempSync(join(folder, 'consumer-'))
  writeFileSync(join(consumer, 'package.json'), '{ "private": true, "type": "module" }')
  const packages = Object.entries(versions).map(([name, version]) => `${name}@${version}`)
  // Without --force or --legacy-peer-deps: a peer out of range fails here.
  runNpm(consumer, 'install', '--no-audit', '--no-fund', '--strict-peer-deps', '--save-exact',
    tarball, ...packages)
  return consumer
}

function runNode (cwd, ...args) {
  execFileSync(process.execPath, args, { cwd, stdio: 'inherit', timeout: 180_000 })
}

function report (consumer, packages, programs) {
  const installed = packages.map((name) =>
    `${name} ${require(join(consumer, 'node_modules', name, 'package.json')).version}`)
  console.log(`ok Node ${process.version}, ${installed.join(', ')}: ${programs.join(', ')}`)
}

/**
 * Throws when TypeScript finds an error in the package's declarations or in their import, or does
 * not run. Errors in other packages' declarations are ignored.
 */
function checkDeclarations (consumer) {
  const types = ['typescript', '@types/node']
    .map((name) => `${name}@${isPinned ? lockedVersionOf(name) : 'latest'}`)
  runNpm(consumer, 'install', '--no-audit', '--no-fund', '--save-dev', ...types)
  const source = "import websock from 'fastify-websock'\nexport { websock }\n"
  writeFileSync(join(consumer, 'types.mts'), source)
  const { status, stdout, stderr } = spawnSync(process.execPath, [
    'node_modules/typescript/bin/tsc', '--noEmit', '--strict', '--skipLibCheck', 'false',
    '--module', 'nodenext', '--target', 'es2022', '--types', 'node', 'types.mts'
  ], { cwd: consumer, encoding: 'utf8' })
  const errors = stdout
    .split('\n')
    .filter((line) => /fastify-websock\/|^types\.mts|^error /.test(line))
  if (errors.length > 0) throw new Error(errors.join('\n'))
  if (status !== 0 && !stdout.includes('error TS')) throw new Error(`tsc failed: ${stderr}`)
}
