import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join as pathOf } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { forkEngines, runConformance, startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithoutLocal as skip } from '../../helpers/brokers/local-nodes.ts'
import { until } from '../../helpers/until.ts'

// Each test has its own folder, and mostly waits.
t.jobs = 4

void t.test('localEngine conforms', { skip }, async (t) => {
  const folder = createFolder(t)
  runConformance(t, {
    createEngine: () => localEngine(folder), engineProcess: forkEngines(t, 'local', folder)
  })
})

void t.test('a process that stops causes no loss and no gap', { skip }, async (t) => {
  const folder = createFolder(t)
  const subscriber = await startEngine(t, localEngine(folder))
  const publisher = await startEngine(t, localEngine(folder))
  await subscriber.subscribe('topic')
  const numbers = [...Array(1_000).keys()]
  const published = Promise.allSettled(numbers.map((n) => publisher.publish('topic', n)))
  await publisher.stop()
  await published
  await subscriber.receives(numbers.length)
  t.strictSame(subscriber.numbers, numbers)
  t.strictSame(subscriber.turns, ['up'])
})

void t.test('a deleted socket is created again', { skip }, async (t) => {
  const folder = createFolder(t)
  const early = await startEngine(t, localEngine(folder))
  for (const name of readdirSync(folder)) rmSync(pathOf(folder, name))
  const late = await startEngine(t, localEngine(folder))
  await until(async () => {
    // Each engine reports a gap when it discovers the other, which drops its subscriptions.
    for (const node of [early, late]) await node.subscribeAnew('topic')
    await Promise.allSettled([early.publish('topic', 1), late.publish('topic', 2)])
    return early.numbers.includes(2) && late.numbers.includes(1)
  }, 'they find each other')
  t.equal(readdirSync(folder).length, 2)
})

void t.test('a socket of another protocol does not stop the engine', { skip }, async (t) => {
  const folder = createFolder(t)
  const server = createServer((socket) => socket.on('error', () => {}).end('HTTP/1.1 400\r\n\r\n'))
  t.teardown(() => server.close())
  server.listen(pathOf(folder, '0123456789abcdef'))
  await once(server, 'listening')
  const node = await startEngine(t, localEngine(folder))
  await node.publish('topic', 1)
  t.strictSame(node.turns, ['up'])
})

void t.test('the engine is down while no file descriptor is free', { skip }, async (t) => {
  const node = [process.execPath, pathOf(import.meta.dirname, '../../fixtures/no-descriptors.js')]
  const args = ['-c', 'ulimit -n 200 && exec "$@"', 'sh', ...node, createFolder(t)]
  const env = { ...process.env, FORCE_COLOR: '0' }
  const { stdout } = await promisify(execFile)('sh', args, { env, timeout: 30_000 })
  t.equal(stdout, 'ready true\ndown EMFILE\nready true\n')
})
