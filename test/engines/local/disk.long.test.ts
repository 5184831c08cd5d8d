import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { join as pathOf } from 'node:path'
import t, { type Test } from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import { hasLogged, skipWithoutLocal, startNode } from '../../helpers/brokers/local-nodes.ts'
import { readNumbers, join, room } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

// The disk is a small tmpfs. This file runs itself again in a mount namespace of its own, so that
// it needs no privileges and no other process sees the mount.
const DISK = process.env['SMALL_DISK']
const MOUNT = 'mount -t tmpfs -o size=16m tmpfs "$SMALL_DISK" && exec "$@"'

function runOnSmallDisk (t: Test, ...command: string[]) {
  return spawnSync('unshare', ['--map-root-user', '--mount', 'sh', '-c', MOUNT, 'sh', ...command], {
    env: { ...process.env, SMALL_DISK: createFolder(t) },
    encoding: 'utf8'
  })
}

/** Fills the disk except for `freeBytes`. The returned function frees it again. */
function fillDisk (t: Test, disk: string, freeBytes: number): () => void {
  const path = pathOf(disk, 'filler')
  const { bavail, bsize } = statfsSync(disk)
  writeFileSync(path, Buffer.alloc(bavail * bsize - freeBytes))
  const free = (): void => rmSync(path, { force: true })
  t.teardown(free)
  return free
}

/** Starts two nodes on the disk, with the numbers 1 to 200 in the room `many`. */
async function startWithHistory (t: Test, disk: string) {
  const folder = mkdtempSync(pathOf(disk, 'chat-'))
  const [writer, reader] = [await startNode(t, folder), await startNode(t, folder)]
  const [since] = await writer.emit('many', 0)
  const numbers = Array.from({ length: 200 }, (_, i) => i + 1)
  await writer.emit('many', ...numbers)
  return { writer, reader, since, numbers }
}

function testFullDisk (disk: string): void {
  void t.test('a message that does not fit waits, and evicts nothing', async (t) => {
    const { writer, reader, since, numbers } = await startWithHistory(t, disk)
    const documents = await join(t, reader, '/rooms/documents')
    const free = fillDisk(t, disk, 200_000)

    const text = 'x'.repeat(900_000)
    const large = writer.app.websock.broadcast(room('documents'), { event: 'said', n: 1, text })
    t.notMatch(await writer.emit('many', 201), ['not confirmed'], 'a small message still fits')
    await until(() => hasLogged(writer, /disk is full/), 'the error is logged')
    free()

    t.strictSame(await readNumbers(documents, 1), [1])
    await large
    const client = await join(t, reader, `/rooms/many?since=${since}`)
    t.strictSame(await readNumbers(client, 201), [...numbers, 201])
    t.notOk(hasLogged(writer, /size limit/))
  })

  void t.test('a completely full disk delays messages, and keeps serving history', async (t) => {
    const { writer, reader, since, numbers } = await startWithHistory(t, disk)
    const free = fillDisk(t, disk, 0)

    const later = Array.from({ length: 100 }, (_, i) => 201 + i)
    const text = 'x'.repeat(10_000)
    const broadcasts = later.map((n) =>
      writer.app.websock.broadcast(room('many'), { event: 'said', n, text }))
    await until(() => hasLogged(writer, /disk is full/), 'the error is logged')
    const client = await join(t, reader, `/rooms/many?since=${since}`)
    t.strictSame(await readNumbers(client, 200), numbers)
    free()

    t.strictSame(await readNumbers(client, 100), later)
    await Promise.all(broadcasts)
    t.match(writer.app.websock.stats().kept, { held: 0, lost: 0 })
  })
}

if (DISK !== undefined) {
  testFullDisk(DISK)
} else {
  const canMount = runOnSmallDisk(t, 'true').status === 0
  const skip = skipWithoutLocal || (!canMount && 'this system has no unprivileged `unshare`')
  void t.test('history on a full disk', { skip }, async (t) => {
    const { status, stdout, stderr } =
      runOnSmallDisk(t, process.execPath, ...process.execArgv, import.meta.filename)
    t.equal(status, 0, 'the tests on the small disk pass', { stdout, stderr })
  })
}
