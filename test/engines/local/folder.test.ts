import {
  chmodSync, lstatSync, mkdirSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync
} from 'node:fs'
import { dirname, join as pathOf } from 'node:path'
import t from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithoutLocal as skip, startNode } from '../../helpers/brokers/local-nodes.ts'
import { readNumbers, join } from '../../helpers/pubsub/kept-rooms.ts'
import type { Teardown } from '../../helpers/server.ts'

const USER_FOLDER = `websock-${process.getuid?.()}`
// Each test has its own folder.
t.jobs = 4

const modeOf = (path: string): number => statSync(path).mode & 0o777

/** Returns the folder that an engine's name stands for. It is deleted when the test ends. */
function folderOfName (t: Teardown, name: string): string {
  const path = pathOf('/tmp', USER_FOLDER, name)
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return path
}

void t.test('localEngine throws for an invalid name or path', { skip }, async (t) => {
  for (const name of ['', 'a/b', '..', 'ä', `/${'long'.repeat(30)}`, 'n'.repeat(90), undefined]) {
    t.throws(() => localEngine(name as string), {
      code: 'FST_WEBSOCK_INVALID_OPTION', message: /name of localEngine must be/
    })
  }
})

void t.test('on Windows, localEngine throws and names the other engines', async (t) => {
  const { getuid } = process
  Object.assign(process, { getuid: undefined })
  t.throws(() => localEngine('chat'), {
    code: 'FST_WEBSOCK_INVALID_OPTION', message: /Redis, PostgreSQL or NATS/
  })
  Object.assign(process, { getuid })
})

void t.test('a private folder is used directly', { skip }, async (t) => {
  const folder = createFolder(t)
  await (await startNode(t, folder)).emit('a', 1)
  const names = readdirSync(folder)
  t.ok(names.includes('log.db'))
  t.ok(names.some((name) => lstatSync(pathOf(folder, name)).isSocket()))
})

for (const mode of [0o755, 0o770, 0o777]) {
  void t.test(`a folder with mode ${mode.toString(8)} gets a private subfolder`, {
    skip
  }, async (t) => {
    const folder = createFolder(t)
    chmodSync(folder, mode)
    const [one, two] = [await startNode(t, folder), await startNode(t, folder)]
    const client = await join(t, one, '/rooms/a')
    await two.emit('a', 1)
    t.strictSame(await readNumbers(client, 1), [1])
    t.strictSame(readdirSync(folder), [USER_FOLDER])
    t.strictSame([modeOf(folder), modeOf(pathOf(folder, USER_FOLDER))], [mode, 0o700])
  })
}

void t.test('an unrelated file does not make the engine close a shared folder', {
  skip
}, async (t) => {
  const folder = createFolder(t)
  chmodSync(folder, 0o755)
  writeFileSync(pathOf(folder, '0123456789abcdef'), 'an upload, named like a socket')
  await startEngine(t, localEngine(folder))
  t.equal(modeOf(folder), 0o755)
})

for (const { before, after, used } of [
  { before: 0o700, after: 0o2770, used: '.' },
  { before: 0o755, after: 0o2770, used: USER_FOLDER },
  { before: 0o755, after: 0o700, used: USER_FOLDER }
]) {
  const change = `from ${before.toString(8)} to ${after.toString(8)}`
  void t.test(`history survives a recursive change of mode ${change}`, { skip }, async (t) => {
    const folder = createFolder(t)
    chmodSync(folder, before)
    const first = await startNode(t, folder)
    const [position] = await first.emit('a', 1, 2)
    await first.app.close()

    for (const path of [folder, pathOf(folder, used)]) chmodSync(path, after)

    const client = await join(t, await startNode(t, folder), `/rooms/a?since=${position}`)
    t.strictSame(await readNumbers(client, 1), [2])
    t.equal(modeOf(pathOf(folder, used)), 0o700)
  })
}

void t.test('an absolute path may be a symlink to the folder', { skip }, async (t) => {
  const target = createFolder(t)
  const link = pathOf(createFolder(t), 'link')
  symlinkSync(target, link)
  const client = await join(t, await startNode(t, link), '/rooms/a')
  await (await startNode(t, target)).emit('a', 1)
  t.strictSame(await readNumbers(client, 1), [1])
})

void t.test('the private subfolder may not be a symlink', { skip }, async (t) => {
  const [folder, target] = [createFolder(t), createFolder(t)]
  chmodSync(folder, 0o777)
  symlinkSync(target, pathOf(folder, USER_FOLDER))
  const node = await startEngine(t, localEngine(folder), 'down')
  t.match(node.reasons, [{ message: /must be a folder of this user/ }])
  t.strictSame(readdirSync(target), [])
})

void t.test('a symlink in a subfolder that was open to others is rejected', { skip }, async (t) => {
  const folder = createFolder(t)
  const subfolder = pathOf(folder, USER_FOLDER)
  mkdirSync(subfolder)
  chmodSync(subfolder, 0o770)
  symlinkSync(pathOf(createFolder(t), 'elsewhere.db'), pathOf(subfolder, 'log.db'))
  const node = await startEngine(t, localEngine(folder), 'down')
  t.match(node.reasons, [{ message: /log\.db is a symlink or belongs to another user/ }])
})

void t.test('a named engine follows no symlink', { skip }, async (t) => {
  const name = `test-link-${process.pid}`
  const target = createFolder(t)
  symlinkSync(target, folderOfName(t, name))
  const node = await startEngine(t, localEngine(name), 'down')
  t.match(node.reasons, [{ message: /must be a folder of this user/ }])
  t.strictSame(readdirSync(target), [])
})

void t.test('a named engine is down while its folder is open to others', { skip }, async (t) => {
  const name = `test-open-${process.pid}`
  const folder = folderOfName(t, name)
  mkdirSync(folder)
  chmodSync(folder, 0o755)
  const node = await startEngine(t, localEngine(name), 'down')
  t.match(node.reasons, [{ message: /must be a folder of this user that is closed to others/ }])
  chmodSync(folder, 0o700)
  await node.becomeUp()
})
