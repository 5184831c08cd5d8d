import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { mock } from 'node:test'
import t, { type Test } from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { skipWithoutLocal as skip } from '../../helpers/brokers/local-nodes.ts'
import { assignBuiltin } from '../../helpers/builtins.ts'
import { ready, startNode, startTwo } from '../../helpers/pubsub/cluster.ts'
import { until } from '../../helpers/until.ts'

void t.test('sockets of dead peers on a read-only disk are logged once, and deleted later', {
  skip
}, async (t) => {
  // The engine retries the deletion every second, and logs it once more after it has connected.
  mock.timers.enable({ apis: ['setInterval'] })
  t.teardown(() => mock.timers.reset())
  const folder = createFolder(t)
  const sockets = ['a', 'b'].map((digit) => join(folder, digit.repeat(16)))
  for (const path of sockets) await createDeadSocket(path)
  const makeWritable = rejectDeletions(t, folder)
  const [one, two] = await startTwo(t, () => localEngine(folder))

  const client = await one.join('room')
  await ready(one)
  two.app.websock.publish('room', 'hello')
  t.equal(await client.next(), 'info hello')
  const problems = one.logs.filter(({ msg }) => msg === 'the engine reports a problem')
  t.equal(problems.length, 1)
  t.match(problems[0]?.err?.message, /cannot be deleted.*EROFS/)

  makeWritable()
  mock.timers.tick(1_000)
  await until(() => !sockets.some((path) => fs.existsSync(path)), 'the sockets are deleted')
})

void t.test('a node on a read-only disk disconnects from its peers when it closes', {
  skip
}, async (t) => {
  const folder = createFolder(t)
  const engine = localEngine(folder)
  const countPeers = (): number => (engine.details as { others: number }).others
  const staying = await startNode(t, engine)
  const leaving = await startNode(t, localEngine(folder))
  await ready(staying, leaving)
  t.equal(countPeers(), 1)

  rejectDeletions(t, folder)
  await leaving.app.close()
  await until(() => countPeers() === 0, 'the peer has disconnected')
  const errors = leaving.logs.filter(({ msg }) => msg === 'the engine failed to stop')
  t.strictSame(errors.map(({ err }) => err?.code), ['EROFS'])
})

/** Leaves a socket file on which nothing listens, as a killed process does. */
async function createDeadSocket (path: string): Promise<void> {
  const server = createServer().listen(`${path}.new`)
  await once(server, 'listening')
  fs.renameSync(`${path}.new`, path)
  await once(server.close(), 'close')
}

/** Replaces `rmSync`, because permissions do not stop root. Returns a function to restore it. */
function rejectDeletions (t: Test, folder: string): () => void {
  const { rmSync } = fs
  const rejectOrDelete: typeof rmSync = (path, options) => {
    if (String(path).startsWith(`${folder}/`) && fs.existsSync(path)) {
      throw Object.assign(new Error(`EROFS: read-only file system, ${path}`), { code: 'EROFS' })
    }
    rmSync(path, options)
  }
  assignBuiltin(fs, { rmSync: rejectOrDelete })
  const restore = (): void => assignBuiltin(fs, { rmSync })
  t.teardown(restore)
  return restore
}
