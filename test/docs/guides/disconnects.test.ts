// Runs the routes of the guide "Disconnects and heartbeats".
import { EventEmitter } from 'node:events'
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { openClient, untilClosed } from '../../helpers/client/open-client.ts'
import { exactTest, test } from '../../helpers/frozen-clock.ts'
import { startBlock } from '../../helpers/manual/run-block.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

void t.test('each connection closes its own watcher, however it ends', async (t) => {
  const watchers = new Set<EventEmitter>()
  function watch (_path: string, listener: () => void): EventEmitter {
    const watcher = new EventEmitter().on('change', listener)
    watchers.add(watcher)
    return Object.assign(watcher, { close: () => watchers.delete(watcher) })
  }
  const { app, url, logs } = await startBlock(t, 'guides/disconnects', '/uploads', { watch })
  const failing = await connect(t, url('/uploads'))
  const leaving = await connect(t, url('/uploads'))
  const staying = await connect(t, url('/uploads'))
  await until(() => watchers.size === 3)

  const [first] = watchers
  first!.emit('error', new Error('the disk is gone'))
  t.equal((await failing.closed).code, 1011)
  leaving.socket.terminate()
  await until(() => watchers.size === 1)
  for (const watcher of watchers) watcher.emit('change')
  t.equal(await staying.next(), 'changed')

  await app.close()
  t.equal(watchers.size, 0)
  t.strictSame(logs.map(({ msg }) => msg), ['the disk is gone'])
})

test('the editor keeps the newest text when an old connection saves later', async (t) => {
  const { app, next, saved, finishSlowSave } = await reconnectDuringSave(t)
  next.send({ text: 'newest' })
  await until(() => saved.length === 1)
  finishSlowSave()
  await until(() => app.websock.connections.size === 1)
  t.strictSame(saved, ['newest'])
})

test('the editor saves the queue of an old connection until the new one saves', async (t) => {
  const { app, next, saved, finishSlowSave } = await reconnectDuringSave(t)
  finishSlowSave()
  await until(() => app.websock.connections.size === 1)
  next.send({ text: 'newest' })
  await until(() => saved.includes('newest'))
  t.strictSame(saved, ['slow', 'queued', 'newest'])
})

void t.test('the editor closes an older tab for good, instead of ignoring it', async (t) => {
  const { url, saved } = await startEditor(t)
  const older = openClient(t, url('/editor'))
  older.send({ text: 'first' })
  await until(() => saved.length === 1)
  openClient(t, url('/editor')).send({ text: 'second' })
  await until(() => saved.length === 2)

  older.send({ text: 'third' })
  t.strictSame(await untilClosed(older), { code: 4409, reason: 'edited on a newer connection' })
  t.strictSame(saved, ['first', 'second'])
})

void t.test('in the editor, an older tab that reconnects overwrites newer text', async (t) => {
  const { app, url, saved } = await startEditor(t)
  let online = Promise.resolve()
  const older = openClient(t, () => online.then(() => url('/editor')))
  older.send({ text: 'first' })
  await until(() => saved.length === 1)
  const network = gate()
  online = network.opened
  for (const { ref } of app.websock.connections) ref.close(1012)
  await until(() => older.getSnapshot().status !== 'open')
  older.send({ text: 'offline' })
  const newer = openClient(t, url('/editor'))
  newer.send({ text: 'second' })
  await until(() => saved.length === 2)

  network.open()
  await until(() => saved.length === 3)
  newer.send({ text: 'third' })
  t.strictSame(await untilClosed(newer), { code: 4409, reason: 'edited on a newer connection' })
  t.strictSame(saved, ['first', 'second', 'offline'])
})

exactTest('terminate runs beside a callback that outlasts terminateTimeoutMs', async (t, clock) => {
  const events: string[] = []
  const query = gate()
  const { url, logs } = await startRoute(t, {
    async handleIn (_message, _state, ws) {
      ws.signal.addEventListener('abort', () => events.push('closing'))
      ws.send('started')
      await query.opened
      events.push('continued')
    },
    terminate () { events.push('terminate') }
  })
  const client = await connect(t, url('/'))
  await client.ask('save')
  client.socket.terminate()
  await until(() => events.includes('closing'))
  t.equal(await clock.runUntil(() => events.includes('terminate')), 5000)
  query.open()
  await until(() => events.includes('continued'))
  t.strictSame(events, ['closing', 'terminate', 'continued'])
  t.strictSame(logs.map(({ level }) => level), [50])
})

async function reconnectDuringSave (t: Teardown) {
  const editor = await startEditor(t)
  const previous = await connect(t, editor.url('/editor'))
  previous.send({ text: 'slow' })
  previous.send({ text: 'queued' })
  previous.close()
  await previous.closed
  return { ...editor, next: await connect(t, editor.url('/editor')) }
}

/** Starts the editor with a database in which the text `slow` waits for `finishSlowSave`. */
async function startEditor (t: Teardown) {
  const saved: string[] = []
  const slowSave = gate()
  let storedOpenedAt = 0
  let now = 0
  const server = await startBlock(t, 'guides/disconnects', '/editor', {
    Date: { now: () => ++now },
    async saveDraft (text: string, openedAt: number) {
      if (text === 'slow') await slowSave.opened
      if (openedAt < storedOpenedAt) return false
      storedOpenedAt = openedAt
      saved.push(text)
      return true
    }
  })
  return { ...server, saved, finishSlowSave: slowSave.open }
}
