// Runs the examples and the advice of the testing pages with each runner that they name.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFile, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import ts from 'typescript'
import { readPage, ROOT } from '../helpers/manual/pages.ts'
import { runNpm } from '../helpers/npm.ts'

const JEST_VERSION = '30.5.2'
const GUIDE = readPage('docs/guides/testing.md') + readPage('docs/guides/unit-testing.md')
const REFERENCE = readPage('docs/reference/testing-api.md')
const MISSED = /no message with the event never within 3000 ms[^]*← {"event":"said","from":"bob"/

/** A runner's name in the table of fake timers, and the functions that the pages name for it. */
interface Runner { name: string, tick: string, setDate: string }

const NODE_TEST = { name: 'node:test', tick: 'mock.timers.tick', setDate: 'mock.timers.setTime' }
const VITEST = { name: 'Vitest 5', tick: 'vi.advanceTimersByTime', setDate: 'vi.setSystemTime' }
const JEST = { name: 'Jest 30', tick: 'jest.advanceTimersByTime', setDate: 'jest.setSystemTime' }

void t.test('the testing pages hold in node:test', async (t) => {
  const folder = await writeSuite(t, NODE_TEST, `
    import { afterEach, mock, test } from 'node:test'`)
  const output = await runNode(folder, '--test', '--test-reporter=tap', 'guide.test.mjs')
  t.match(output, /# pass 14\n# fail 1\n/)
  t.match(output, MISSED)
})

void t.test('the testing pages hold in Vitest', async (t) => {
  const folder = await writeSuite(t, VITEST, `
    import { afterEach, test, vi } from 'vitest'`)
  // In an app the package is in node_modules, which Vitest leaves to Node.
  const config = 'export default { test: { server: { deps: { external: [/\\/dist\\//] } } } }'
  await writeFile(join(folder, 'vitest.config.mjs'), config)
  await writeLateImport(folder, `
    import { test, vi } from 'vitest'
    const install = (toFake) => vi.useFakeTimers({ toFake })`)
  const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs')
  // On a busy machine, the default of 5 s expires before the wait that is meant to fail.
  const output = await runNode(folder, vitest, 'run', '--testTimeout=60000')
  t.match(output, '1 failed | 15 passed')
  t.match(output, MISSED)
})

void t.test('the testing pages hold in Jest', async (t) => {
  const tools = await mkdtemp(join(tmpdir(), 'fastify-websock-jest-'))
  t.teardown(() => rm(tools, { recursive: true }))
  const options = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline']
  runNpm(tools, 'install', '--prefix', tools, ...options, `jest@${JEST_VERSION}`)
  const folder = await writeSuite(t, JEST, `
    import { jest } from '@jest/globals'`)
  await symlink(join(tools, 'node_modules'), join(folder, 'node_modules'))
  // In an app the package is in node_modules, which Jest does not transform.
  const config = { transform: {}, testTimeout: 60_000, cacheDirectory: join(tools, 'cache') }
  await writeFile(join(folder, 'jest.config.json'), JSON.stringify(config))
  // Jest depends on this package. Used directly, it also replaces the functions of `node:timers`.
  await writeLateImport(folder, `
    import fakeTimers from '@sinonjs/fake-timers'
    const install = (toFake) => fakeTimers.install({ toFake })`)
  const [, ...args] = blockOf(REFERENCE, 'ES modules in Jest').trim().split(' ')
  const output = await runNode(folder, ...args)
  t.match(output, '1 failed, 15 passed')
  t.match(output, MISSED)
})

/** Writes the tests into a folder of this package, where their dependencies are found. */
async function writeSuite (t: Test, runner: Runner, imports: string) {
  const folder = await mkdtemp(join(ROOT, 'test/fixtures/runner-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const options = { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 }
  const source = ts.transpile(imports + buildSuite(runner), options)
  await writeFile(join(folder, 'guide.test.mjs'), source)
  await copyFile(join(ROOT, 'test/fixtures/guide-app.mjs'), join(folder, 'app.mjs'))
  return folder
}

/** Writes one more test, which loads the plugin after the `install` that `header` defines. */
async function writeLateImport (folder: string, header: string): Promise<void> {
  await writeFile(join(folder, 'late-import.test.mjs'), `${header}
    import assert from 'node:assert/strict'

    test('closeAt starts one fake timer if the plugin was loaded under fake timers', async () => {
      install(['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'])
      const { clock } = setTimeout
      const { buildApp } = await import('./app.mjs')
      const { connect } = await import('fastify-websock/testing')
      const app = await buildApp()
      let started
      app.get('/', {
        websocketHandler: {
          init (_args, ws) {
            const before = clock.countTimers()
            ws.closeAt(Date.now() + 3_600_000)
            started = clock.countTimers() - before
          }
        }
      })
      await connect(app, '/')
      clock.uninstall()
      await app.close()
      assert.equal(started, 1)
    })`)
}

/** Returns 14 tests that pass, and one that fails with a transcript. */
function buildSuite ({ name, tick, setDate }: Runner): string {
  const row = REFERENCE.split('\n').find((line) => line.startsWith(`| ${name} |`))
  assert.ok(row !== undefined && REFERENCE.includes(`\`${tick}\``))
  assert.ok(GUIDE.includes(`\`${setDate}\``), `the guide does not name ${setDate}`)
  const [, install, , restore] = row.split('`')
  const integration = blockOf(GUIDE, 'Typed messages')
    .replace(/^(test\(.*|}\))$/gm, '')
    .replace('t.after(', 'cleanups.push(')
  const examples = Object.entries({
    // An injection needs `setImmediate`.
    connect: `${integration}
      await app.inject({ method: 'POST', url: '/', payload: { n: 1 } })`,
    drive: blockOf(GUIDE, 'Unit tests with `drive`'),
    procedures: blockOf(GUIDE, 'Testing procedures'),
    nodes: `${blockOf(GUIDE, 'Testing several nodes')}
      cleanups.push(...nodes.map((node) => () => node.close()))
      const news = { websocketHandler: { init (_args, ws) { ws.subscribe('news') } } }
      nodes[0].get('/', news)
      await nodes[1].ready()
      const driven = await drive(news, { app: nodes[0] })
      nodes[1].websock.broadcast('news', 'Hello')
      assert.deepEqual(await driven.settled(), ['Hello'])`
  })
  return `
    import assert from 'node:assert/strict'
    import Fastify from 'fastify'
    import websock, { createProcedure, defineWebsocketRoute } from 'fastify-websock'
    import { connect, drive } from 'fastify-websock/testing'
    import { MemoryNetwork } from 'fastify-websock/testing/engines'
    import { buildApp, route } from './app.mjs'

    const cleanups = []
    afterEach(async () => {
      ${restore}
      for (const cleanup of cleanups.splice(0)) await cleanup()
    })
    async function startFakedApp () {
      ${install}
      const app = await buildApp()
      cleanups.push(() => app.close())
      return app
    }
    ${blockOf(REFERENCE, 'Timeouts under fake timers').replace('mock.timers.tick', tick)}

    ${examples.map(([title, code]) => `
      test('${title}', async () => { ${code} })
      test('${title} with fake timers', async () => { ${install}; ${code} })`).join('')}

    test('reaches the idle timeout', async () => {
      const app = await startFakedApp()
      const client = await connect(app, '/idle')
      await advanceInSteps(9_000)
      await client.silence(0)
      await advanceInSteps(4_000)
      assert.match((await client.closed).reason, /idle/i)
    })
    test('reaches the heartbeat timeout', async () => {
      const app = await startFakedApp()
      const websocketOptions = { heartbeatIntervalMs: 5_000, heartbeatTimeoutMs: 5_000 }
      const ends = []
      app.get('/', { websocketOptions, websocketHandler: { terminate (end) { ends.push(end) } } })
      const { socket } = await connect(app, '/')
      socket.pause()
      await advanceInSteps(13_000)
      socket.destroy()
      assert.equal(ends[0]?.type, 'timeout')
    })
    test('a later client of connect has the clock of drive', async () => {
      const app = await startFakedApp()
      const driven = await drive(route, { app, params: { room: 'a' }, query: { nick: 'ann' } })
      const client = await connect(app, '/count/a?nick=bob')
      await driven.advance(10_000)
      assert.deepEqual(await client.next(), { event: 'count', n: 0 })
    })
    for (const days of [30, 365]) {
      test('reaches a deadline on day ' + days, async () => {
        ${install}
        const dayMs = 86_400_000
        const expiresAt = Date.now() + days * dayMs
        const driven = await drive({
          websocketHandler: {
            init (_args, ws) {
              ws.postAt('warning', expiresAt - dayMs)
              ws.closeAt(expiresAt, 4403, 'expired')
            },
            handleInfo: (_info, _state, ws) => ws.push((expiresAt - Date.now()) + ' ms left')
          }
        }, { rejectOnError: true })
        cleanups.push(() => driven.app.close())
        function advance (ms) {
          ${setDate}(Date.now() + ms)
          return driven.advance(ms)
        }
        assert.deepEqual(await advance((days - 1) * dayMs), [dayMs + ' ms left'])
        await advance(dayMs - 1)
        assert.equal(driven.end, undefined)
        await advance(1)
        assert.deepEqual(await driven.closed, { code: 4403, reason: 'expired' })
      })
    }
    test('fakes performance.now without recording its calls, and restores it', () => {
      const realNow = performance.now
      ${install}
      const before = performance.now()
      ${tick}(1_000)
      assert.equal(performance.now() - before, 1_000)
      assert.equal(performance.now.mock, undefined)
      ${restore}
      assert.equal(performance.now, realNow)
    })
    test('fails in real time', async () => {
      ${install}
      ${integration.replace("next('said')", "next('never')")}
    })`
}

/** Returns the first code block below a heading, without its imports. */
function blockOf (page: string, heading: string): string {
  const [, code] = /^```.*\n([^]*?)^```/m.exec(page.split(`# ${heading}\n`)[1] ?? '') ?? []
  assert.ok(code !== undefined, `no code below "${heading}"`)
  return code.replace(/^import .*\n/gm, '')
}

/** Returns the output of a run that has a failed test, and still exits on its own. */
async function runNode (cwd: string, ...args: string[]): Promise<string> {
  // Without the variables that tap sets.
  const env = { PATH: process.env['PATH'], HOME: process.env['HOME'], NO_COLOR: '1' }
  const { code, stdout, stderr } = await promisify(execFile)(process.execPath, args, {
    cwd, env, timeout: 90_000
  }).catch((error: any) => error)
  assert.equal(code, 1, stdout + stderr)
  return stdout + stderr
}
