// Installs the packed package into an empty folder for each version of Fastify, and runs a server
// and a client there, as an ES module and as CommonJS. It also checks the package's declarations
// with the newest TypeScript and @types/node.
//
// `npm run test:peers` uses the lowest and the newest versions in the peer range of Fastify.
// `npm run test:peers -- --lowest` uses only versions that package.json and package-lock.json name,
// so that no new release of those packages can change the result.
// `npm run test:peers -- 5.12.10` uses that version of Fastify.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import manifest from '../package.json' with { type: 'json' }
import { lockedVersionOf, runNpm } from './run-npm.ts'

const root = join(import.meta.dirname, '..')
const isPinned = process.argv.includes('--lowest')
const lowest = /\d+\.\d+\.\d+/.exec(manifest.peerDependencies.fastify)[0]
const newest = /\d+\.\d+\.\d+-[\w.]+/.exec(manifest.peerDependencies.fastify)[0]
const LOWEST = { fastify: lowest, typebox: lockedVersionOf('typebox') }
const SETS = [LOWEST, ...['5', newest].map((fastify) => ({ fastify, typebox: 'latest' }))]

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
  'server.cjs': `const Fastify = require('fastify')
const websock = require('fastify-websock')
const { connect } = require('fastify-websock/testing')
const { Type } = require('typebox')
${BODY}`
}

const folder = mkdtempSync(join(tmpdir(), 'fastify-websock-peers-'))
try {
  const [{ filename }] = JSON.parse(
    runNpm(root, 'pack', '--json', '--ignore-scripts', '--pack-destination', folder)
  )
  const tarball = join(folder, filename)
  for (const set of selectSets()) tryPeers(tarball, set)
} finally {
  rmSync(folder, { recursive: true, force: true })
}

function selectSets () {
  if (isPinned) return [LOWEST]
  const asked = process.argv.slice(2).map((fastify) => ({ fastify, typebox: 'latest' }))
  return asked.length > 0 ? asked : SETS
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
    `${name} ${readVersion(join(consumer, 'node_modules', name))}`)
  console.log(`ok Node ${process.version}, ${installed.join(', ')}: ${programs.join(', ')}`)
}

function readVersion (folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).version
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
