import t from 'tap'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { startServer, type Handler } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

void t.test('every callback runs in the async context of its own upgrade', async (t) => {
  const storage = new AsyncLocalStorage<string>()
  const seen: string[] = []
  const network = new MemoryNetwork()
  const { opened, open: release } = gate()
  const websocketHandler: Handler = {
    init ({ query }, ws) {
      const { user } = query as { user: string }
      const note = (where: string) => { seen.push(`${user}: ${where} in ${storage.getStore()}`) }
      note('init')
      ws.signal.addEventListener('abort', () => note('abort'))
      ws.subscribe('room')
      storage.run('a timer', () => ws.postAfter('after', 1))
      storage.run('a task', () =>
        ws.run(async (signal) => {
          note('run')
          await turn()
          note('run, later')
          await once(signal, 'abort')
          note('run, aborted')
        }))
      return ws.push(ws.ref.address, note)
    },
    handleIn ({ data }, note, ws) {
      note(`handleIn ${String(data)}`)
      if (data === 'enter') storage.enterWith('what another callback entered')
      return data === 'stop' ? ws.stop() : ws.push(data)
    },
    async handleInfo (info, note, ws) {
      note(`handleInfo ${String(info)}`)
      await (info === 'publication' ? opened : turn())
      note(`handleInfo ${String(info)}, later`)
      return ws.push(`info ${String(info)}`)
    },
    handleControl: (_frame, note) => { note('handleControl') },
    handlePresence: (_diff, note, ws) => { note('handlePresence'); return ws.push('presence') },
    handleGap: (_gap, note, ws) => { note('handleGap'); return ws.push('gap') },
    handleDrain: (_drain, note) => { note('handleDrain') },
    terminate: (_reason, note) => { note('terminate') }
  }
  const server = await startServer(t, (app) => {
    app.addHook('onRequest', (request, _reply, next) =>
      storage.run(String((request.query as { user?: string }).user), next))
    app.get('/', { websocketHandler })
  }, { websock: { engine: network.createEngine() } })
  const { websock } = server.app
  const users = ['ann', 'bob', 'carl']
  const clients = await Promise.all(users.map((user) => connect(t, server.url(`/?user=${user}`))))
  const refs = await Promise.all(clients.map(async (one) => websock.ref(String(await one.next()))))
  const eachReceives = async (...expected: string[]): Promise<void> => {
    for (const one of expected) for (const client of clients) t.equal(await client.next(), one)
  }
  await eachReceives('info after')
  // The infos are handled in one turn of the event loop, each in its own context.
  for (const [i, ref] of refs.entries()) storage.run(`sender ${i}`, () => ref.post('post'))
  await eachReceives('info post')
  storage.run('publisher', () => websock.publish('room', 'publication'))
  // These frames are queued behind an async callback. The pong proves that they have arrived.
  for (const client of clients) {
    client.send('behind')
    client.socket.ping()
    await once(client.socket, 'pong')
  }
  storage.run('somebody', release)
  await eachReceives('info publication', 'behind')
  for (const word of ['enter', 'after']) {
    for (const client of clients) client.send(word)
    await eachReceives(word)
  }
  storage.run('tracker', () => websock.track('room', 'dora'))
  await eachReceives('presence')
  storage.run('network', () => network.goDown())
  await until(() => !websock.ready(), 'the network is down')
  storage.run('network', () => network.goUp())
  await eachReceives('gap')
  for (const client of clients) client.socket.ping()
  clients[0]?.send('stop')
  await clients[0]?.closed
  clients[1]?.close()
  await clients[1]?.closed
  await storage.run('drainer', () => websock.drain())
  t.strictSame(seen.filter((line) => !/^(\w+): .* in \1$/.test(line)), [])
  t.strictSame([...new Set(seen.map((line) => line.split(' ')[1]))].sort(), [
    'abort', 'handleControl', 'handleDrain', 'handleGap', 'handleIn', 'handleInfo',
    'handlePresence', 'init', 'run', 'run,', 'terminate'
  ])
  for (const last of ['terminate', 'run, aborted', 'abort in']) {
    t.equal(seen.filter((line) => line.includes(` ${last}`)).length, 3, last)
  }
})

void t.test('a topic listener keeps the context in which it subscribed', async (t) => {
  const storage = new AsyncLocalStorage<string>()
  const seen: unknown[] = []
  const { app: { websock } } = await startServer(t, () => {})
  storage.run('listener', () => websock.subscribe('room', {
    handleInfo: (info) => { seen.push([info, storage.getStore()]); storage.enterWith('entered') },
    handlePresence: ({ joins }) => { seen.push([joins[0]?.key, storage.getStore()]) }
  }))
  storage.run('publisher', () => {
    for (const info of [1, 2]) websock.publish('room', info)
    websock.track('room', 'ann')
    t.equal(storage.getStore(), 'publisher', 'the publisher keeps its own context')
  })
  await until(() => seen.length >= 3, 'three calls')
  t.strictSame(seen, [[1, 'listener'], [2, 'listener'], ['ann', 'listener']])
})
