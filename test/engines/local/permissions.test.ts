// Which folders and files localEngine trusts.
import fs, {
  chmodSync, mkdirSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync, type Stats
} from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { EngineNode } from '../../../src/testing/engines/node.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { skipWithoutLocal as skip } from '../../helpers/brokers/local-nodes.ts'
import { assignBuiltin } from '../../helpers/builtins.ts'

/** No real user has this id, so the folder of named engines belongs to this test alone. */
const APP_UID = 2_000_000_000 + process.pid
const OTHER_UID = 1
const ROOT_UID = 0
const USER_FOLDER = `websock-${APP_UID}`
const NAMED_PARENT = join('/tmp', USER_FOLDER)
const NAMED_FOLDER = join(NAMED_PARENT, 'chat')
const NOT_PRIVATE = /must be a folder of this user that is closed to others/
/** Each has one of the permissions of the group or of others. */
const OPEN_MODES = [0o740, 0o720, 0o710, 0o704, 0o702, 0o701]

const modeOf = (path: string): number => statSync(path).mode & 0o777

/**
 * Runs as `APP_UID`, which owns every path except those in `owners`. Owners are simulated, because
 * only root could change them.
 */
function simulateOwners (t: Test, owners: Readonly<Record<string, number>> = {}): void {
  t.intercept(process, 'getuid', { value: () => APP_UID })
  for (const name of ['statSync', 'lstatSync'] as const) {
    const original = fs[name]
    const simulated = (path: string, options: object): Stats | undefined => {
      const stats = original(path, options) as Stats | undefined
      if (stats === undefined) return undefined
      const target = stats.isSymbolicLink() || !isLink(path) ? path : fs.readlinkSync(path)
      return Object.assign(stats, { uid: owners[target] ?? APP_UID })
    }
    assignBuiltin(fs, { [name]: simulated })
    t.teardown(() => { assignBuiltin(fs, { [name]: original }) })
  }
  t.teardown(() => rmSync(NAMED_PARENT, { recursive: true, force: true }))
}

const { lstatSync: realLstat } = fs
const isLink = (path: string): boolean => realLstat(path).isSymbolicLink()

/** Starts an engine, and returns `'up'` or the reason why it is down. */
async function start (t: Test, name: string): Promise<string> {
  const node = new EngineNode(localEngine(name))
  t.teardown(() => node.stop())
  await node.engine.start(node)
  await node.until(() => node.turns.length > 0, 'up or down')
  return node.turns[0] === 'up' ? 'up' : String(node.reasons[0])
}

void t.test('a name stands for a private folder in /tmp, whatever TMPDIR is', {
  skip
}, async (t) => {
  const { TMPDIR } = process.env
  process.env['TMPDIR'] = createFolder(t)
  t.teardown(() => {
    if (TMPDIR === undefined) delete process.env['TMPDIR']
    else process.env['TMPDIR'] = TMPDIR
  })
  simulateOwners(t)
  t.equal(await start(t, 'chat'), 'up')
  t.strictSame([modeOf(NAMED_PARENT), modeOf(NAMED_FOLDER)], [0o700, 0o700])
  t.equal(readdirSync(NAMED_FOLDER).length, 1, 'it has the socket')
})

for (const [title, path] of [['folder', NAMED_FOLDER], ['parent folder', NAMED_PARENT]] as const) {
  for (const uid of [OTHER_UID, ROOT_UID]) {
    void t.test(`a named engine rejects a ${title} of the user ${uid}`, { skip }, async (t) => {
      simulateOwners(t, { [path]: uid })
      t.match(await start(t, 'chat'), NOT_PRIVATE)
      t.strictSame(readdirSync(path), [])
    })
  }

  void t.test(`a named engine rejects a ${title} that is open in any way`, { skip }, async (t) => {
    simulateOwners(t)
    mkdirSync(path, { recursive: true, mode: 0o700 })
    for (const mode of OPEN_MODES) {
      chmodSync(path, mode)
      t.match(await start(t, 'chat'), NOT_PRIVATE, mode.toString(8))
    }
  })
}

void t.test('a missing path is created with mode 700', { skip }, async (t) => {
  const parent = join(createFolder(t), 'a')
  t.equal(await start(t, join(parent, 'b')), 'up')
  t.strictSame([modeOf(parent), modeOf(join(parent, 'b'))], [0o700, 0o700])
})

void t.test('a path that is open in any way gets a private subfolder', { skip }, async (t) => {
  simulateOwners(t)
  for (const mode of OPEN_MODES) {
    const folder = createFolder(t)
    chmodSync(folder, mode)
    t.equal(await start(t, folder), 'up')
    t.strictSame([modeOf(folder), modeOf(join(folder, USER_FOLDER))], [mode, 0o700])
  }
})

void t.test("another user's path gets a private subfolder", { skip }, async (t) => {
  const folder = createFolder(t)
  simulateOwners(t, { [folder]: OTHER_UID })
  t.equal(await start(t, folder), 'up')
  t.strictSame(readdirSync(folder), [USER_FOLDER])
})

for (const mode of [0o700, 0o777]) {
  void t.test(`another user's subfolder with mode ${mode.toString(8)} is rejected`, {
    skip
  }, async (t) => {
    const folder = createFolder(t)
    const subfolder = join(folder, USER_FOLDER)
    mkdirSync(subfolder)
    chmodSync(subfolder, mode)
    simulateOwners(t, { [subfolder]: OTHER_UID })
    t.match(await start(t, folder), NOT_PRIVATE)
    t.strictSame([readdirSync(subfolder), modeOf(subfolder)], [[], mode])
  })
}

void t.test("an open folder with the app's own database is made private", { skip }, async (t) => {
  const folder = createFolder(t)
  chmodSync(folder, 0o777)
  writeFileSync(join(folder, 'log.db'), '')
  t.equal(await start(t, folder), 'up')
  t.equal(modeOf(folder), 0o700)
})

void t.test("another user's database in an open folder is ignored", { skip }, async (t) => {
  const folder = createFolder(t)
  chmodSync(folder, 0o777)
  writeFileSync(join(folder, 'log.db'), '')
  simulateOwners(t, { [join(folder, 'log.db')]: OTHER_UID })
  t.equal(await start(t, folder), 'up')
  t.strictSame(readdirSync(folder).sort(), ['log.db', USER_FOLDER])
})

for (const name of ['log.db', 'log.db-wal', 'log.db-shm', 'log.db-journal', '0123456789abcdef']) {
  void t.test(`another user's ${name} in an open subfolder is rejected`, { skip }, async (t) => {
    const folder = createFolder(t)
    const subfolder = join(folder, USER_FOLDER)
    mkdirSync(subfolder)
    chmodSync(subfolder, 0o777)
    writeFileSync(join(subfolder, name), '')
    simulateOwners(t, { [join(subfolder, name)]: OTHER_UID })
    t.match(await start(t, folder), `${name} is a symlink or belongs to another user`)
  })
}

for (const [title, uid, outcome] of [
  ["may be the app's symlink", APP_UID, /^up$/],
  ["may be root's symlink", ROOT_UID, /^up$/],
  ["may not be another user's symlink", OTHER_UID, /is a symlink of another user/]
] as const) {
  void t.test(`a path ${title}`, { skip }, async (t) => {
    const link = join(createFolder(t), 'link')
    symlinkSync(createFolder(t), link)
    simulateOwners(t, { [link]: uid })
    t.match(await start(t, link), outcome)
  })
}

// The system would truncate the path of the socket, which could then lie outside the folder.
void t.test('a folder has at most 85 bytes, including its subfolder', { skip }, async (t) => {
  t.throws(() => localEngine(`/a${'ä'.repeat(42)}`), { code: 'FST_WEBSOCK_INVALID_OPTION' })
  const folder = `${createFolder(t)}/`.padEnd(85, 'x')
  mkdirSync(folder)
  chmodSync(folder, 0o755)
  t.match(await start(t, folder), /is too long for a socket/)
  chmodSync(folder, 0o700)
  t.equal(await start(t, folder), 'up')
})
