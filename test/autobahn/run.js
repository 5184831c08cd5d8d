// Runs `wstest` against the echo server: `npm run test:autobahn [-- CASE...]`. See README.md.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import config from './fuzzingclient.json' with { type: 'json' }
import { startEchoServer } from './server.js'

const REPORTS = join(import.meta.dirname, '../..', config.outdir)
const AGENT = config.servers[0].agent
const ACCEPTED = ['OK', 'INFORMATIONAL']

void main(process.argv.length > 2 ? process.argv.slice(2) : config.cases)

async function main (cases) {
  const app = await startEchoServer(0)
  try {
    await runWstest(`ws://127.0.0.1:${app.server.address().port}`, cases)
  } finally {
    await app.close()
  }
  // wstest exits with 0 even if cases have failed.
  process.exitCode = reportResults() ? 0 : 1
}

async function runWstest (url, cases) {
  rmSync(REPORTS, { recursive: true, force: true })
  mkdirSync(REPORTS, { recursive: true })
  const spec = join(REPORTS, 'fuzzingclient.json')
  const servers = [{ agent: AGENT, url }]
  writeFileSync(spec, JSON.stringify({ ...config, outdir: REPORTS, servers, cases }))
  const wstest = spawn('wstest', ['--mode', 'fuzzingclient', '--spec', spec], { stdio: 'inherit' })
  const [status, signal] = await once(wstest, 'exit').catch((cause) => {
    throw new Error('Cannot start wstest: see test/autobahn/README.md', { cause })
  })
  if (status !== 0) throw new Error(`wstest ended with ${status ?? signal}`)
}

/** Prints the failed cases and the totals. Returns whether cases have run, and none has failed. */
function reportResults () {
  const { [AGENT]: results = {} } = JSON.parse(readFileSync(join(REPORTS, 'index.json'), 'utf8'))
  let passed = 0
  let informational = 0
  let failed = 0
  for (const [id, { behavior, behaviorClose }] of Object.entries(results)) {
    if (!ACCEPTED.includes(behavior) || !ACCEPTED.includes(behaviorClose)) {
      console.log(`Case ${id}: ${behavior}, closing handshake: ${behaviorClose}`)
      failed++
    } else if (behavior === 'OK') {
      passed++
    } else {
      informational++
    }
  }
  console.log(`Report: ${join(REPORTS, 'index.html')}`)
  console.log(`${passed} passed, ${informational} informational, ${failed} failed`)
  return failed === 0 && passed + informational > 0
}
