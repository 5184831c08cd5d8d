// Follows the page "A production app" in an empty folder.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { writeOnceSchema } from '../../src/engines/postgres-engine.ts'
import { skipWithout } from '../helpers/browser.ts'
import {
  findCodeBlock, PACKED_PAGES, PRODUCTION_APP, readPage, ROOT
} from '../helpers/manual/pages.ts'
import { checkProject, installProject, runShell, startNode, startTerminal } from './project.ts'
import { switchToJose, switchToRedis, switchToTypeBox } from './variants.ts'

void t.test('the manual shows each file of the project, except for two', async (t) => {
  const manual = PACKED_PAGES.map(readPage).join('\n')
  const unshown = readdirSync(join(ROOT, PRODUCTION_APP, 'src'))
    .filter((name) => !manual.includes(readPage(`${PRODUCTION_APP}/src/${name}`)))
  t.strictSame(unshown, ['items.ts', 'terminal.ts'])
  const excerpt = findCodeBlock('docs/guides/reliable-writes.md', 'const edit')
  t.ok(readPage(`${PRODUCTION_APP}/src/items.ts`).includes(excerpt), 'the excerpt of items.ts')
})

void t.test('schema.sql has the tables of writeOnce', async (t) => {
  t.ok(readPage(`${PRODUCTION_APP}/schema.sql`).includes(writeOnceSchema()))
})

void t.test('the installed project', { skip: skipWithout('postgres') }, async (t) => {
  const project = await installProject(t)

  await t.test('compiles, and passes its test', (t) => checkProject(t, project))

  await t.test('does not start with a secret that comes too late for writeOnce', async (t) => {
    const script = `
      import Fastify from "fastify"
      import "./src/write-once.ts"
      process.loadEnvFile()
      const { setUp } = await import("./src/app.ts")
      await setUp(Fastify())
      process.exit(0)`
    const start = runShell(project.folder, `node --eval '${script}' 2>&1`)
    await t.rejects(start, /Error: Set JWT_SECRET/)
  })

  await t.test('follows the four steps', async (t) => {
    await project.postgres.query('TRUNCATE lists RESTART IDENTITY CASCADE')
    const [first, second] = await Promise.all([startNode(t, project), startNode(t, project)])
    const ann = startTerminal(t, project, `ann ${first.port}`)
    await ann.prints('List 1 (live)')
    const stranger = startTerminal(t, project, `bob ${second.port} 1`)
    t.match(await stranger.prints('List 1'), 'ended: You are not a member')

    ann.type('invite bob')
    // This is rejected after the invitation has been answered.
    ann.type('remove ann')
    await ann.prints('Rejected: The owner cannot be removed')
    const bob = startTerminal(t, project, `bob ${second.port} 1`)
    await bob.prints('List 1 (live)')

    bob.type('add Tea')
    t.equal(await ann.prints('Tea'), 'List 1 (live): 1. Tea')

    const stopped = first.stop('SIGINT')
    await ann.prints('(stale)')
    ann.type('add Milk')
    t.equal(await stopped, 0)
    await startNode(t, project, { PORT: String(first.port) })
    t.equal(await bob.prints('Milk'), 'List 1 (live): 1. Tea, 2. Milk')

    bob.type('delete 2 1')
    await bob.prints('Commands:')
    bob.type('edit 2 Oat milk')
    bob.type('delete 1')
    await ann.prints('(live): 2. Oat milk')

    ann.type('remove bob')
    t.match(await bob.prints('ended'), 'You are not a member')
    bob.type('add Cake')
    t.equal(await bob.prints('not a member'), 'Rejected: You are not a member of this list')
  })

  // This changes the project, so it comes last. The campaigns run the variants through faults.
  await t.test('works with TypeBox, jose and Redis', {
    skip: skipWithout('redis-server')
  }, async (t) => {
    await switchToTypeBox(project)
    await switchToJose(project)
    await switchToRedis(t, project)
    await checkProject(t, project)
  })
})
