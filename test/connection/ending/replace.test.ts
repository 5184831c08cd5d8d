import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import type { Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { ask, connect } from '../../helpers/client.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { refuseTopics } from '../../helpers/pubsub/cluster.ts'
import { startRoute, type Teardown, type TestServer } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

/** A session that moves to each new connection. All nodes share this object as their store. */
class Session {
  owner = ''
  transcript = ''
  readonly ends: unknown[] = []
  /** The next message waits for it. */
  hold: Promise<void> | undefined

  async startTwo (t: Teardown, change?: (engine: Engine) => Engine) {
    const nodes = await this.#startOnOneNetwork(t, change)
    for (const { app } of nodes) await app.websock.engineReady()
    return nodes
  }

  /** Like `startTwo`. No time passes afterwards, so a call that waits for a timeout never ends. */
  async startTwoFrozen (t: Teardown, clock: FrozenClock, change?: (engine: Engine) => Engine) {
    const nodes = await this.#startOnOneNetwork(t, change)
    await clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))
    return nodes
  }

  async #startOnOneNetwork (t: Teardown, change = (engine: Engine) => engine) {
    const network = new MemoryNetwork()
    const one = await this.start(t, network.createEngine())
    const two = await this.start(t, change(network.createEngine()))
    return [one, two] as const
  }

  start (t: Teardown, engine?: Engine): Promise<TestServer> {
    return startRoute(t, {
      init: async (_args, ws) => {
        const before = this.owner
        this.owner = ws.id
        const ended = before === '' || await ws.server.websock.ref(before).replace()
        return ws.push(`${this.transcript} ${ended}`, { transcript: this.transcript })
      },
      handleIn: async ({ data }, { transcript }, ws) => {
        const hold = this.hold
        this.hold = undefined
        await hold
        return ws.push('ok', { transcript: transcript + String(data) })
      },
      terminate: async (reason, { transcript }) => {
        await turn()
        this.ends.push(reason)
        this.transcript = transcript
      }
    }, { shutdownMessages: 'drop' }, { websock: engine === undefined ? {} : { engine } })
  }
}

const REPLACED = { type: 'remote', code: 1006, reason: 'replaced' }

/** Connects a client whose messages are queued behind a slow callback, until `open()`. */
async function connectWithBacklog (t: Teardown, server: TestServer, session: Session) {
  const client = await connect(t, server.url('/'))
  await client.next()
  const { opened, open } = gate()
  session.hold = opened
  const before = server.app.websock.stats().routes['/']?.messagesReceived ?? 0
  for (const text of ['a', 'b', 'c']) client.send(text)
  await until(() => server.app.websock.stats().routes['/']?.messagesReceived === before + 3)
  return { client, open }
}

void t.test('replace hands the latest state to a new connection on any node', async (t) => {
  const session = new Session()
  const [one, two] = await session.startTwo(t, (engine) =>
    refuseTopics(engine, (topic) => topic === 't:refused'))
  two.app.websock.subscribe('refused', {})
  const { client: first, open } = await connectWithBacklog(t, one, session)
  const [second, third] = [await connect(t, two.url('/')), await connect(t, one.url('/'))]
  for (const { closed } of [first, second]) {
    t.strictSame(await closed, { code: 1008, reason: 'replaced' })
  }
  t.equal(third.received.length, 0, 'it waits for the first one')
  open()
  t.equal(await third.next(), 'abc true')
  t.strictSame(session.ends, [REPLACED, REPLACED])
  third.close()
  await third.closed
  await until(() => session.ends.length === 3)
  t.equal(await (await connect(t, one.url('/'))).next(), 'abc true', 'it has ended long ago')
})

void t.test('replace resolves with false if a shutdown has dropped messages', async (t) => {
  const session = new Session()
  const [one, two] = await session.startTwo(t)
  const { open } = await connectWithBacklog(t, one, session)
  const drained = one.app.websock.drain()
  open()
  await drained
  t.equal(await (await connect(t, two.url('/'))).next(), 'a false')
})

void t.test('a callback that replaces its own connection fails', async (t) => {
  const server = await startRoute(t, {
    handleIn: (_message, _state, ws) => ws.server.websock.ref(ws.id).replace()
      .then(() => ws.push('replaced'), ({ code }) => ws.push(code))
  })
  t.equal(await ask(t, server.url('/'), ''), 'FST_WEBSOCK_INVALID_ADDRESS')
})

void t.test('ref.close does not drop the messages of a client that has closed', async (t) => {
  const session = new Session()
  const server = await session.start(t)
  const { client, open } = await connectWithBacklog(t, server, session)
  client.close(1000)
  await client.closed
  server.app.websock.ref(session.owner).close()
  await turns()
  open()
  await until(() => session.ends.length > 0)
  session.owner = 'restarted.1'
  t.equal(await (await connect(t, server.url('/'))).next(), 'abc false', 'before a restart')
})

void t.test('replace waits for a terminate that has exceeded its timeout', async (t) => {
  const { opened, open } = gate()
  const server = await startRoute(t, {
    init: (_args, ws) => ws.push(ws.id),
    terminate: () => opened
  }, {}, { websock: { terminateTimeoutMs: 1 } })
  const { websock } = server.app
  const client = await connect(t, server.url('/'))
  const id = String(await client.next())
  client.close()
  await until(() => websock.stats().routes['/']?.timeouts.callback === 1)
  await until(() => websock.stats().routes['/']?.connections.closing === 0)
  let isReplaced = false
  const replaced = websock.ref(id).replace().then((is) => { isReplaced = is })
  await turns()
  t.notOk(isReplaced)
  open()
  await replaced
  t.ok(isReplaced)
})

test('replace resolves with false for a node that no longer exists', async (t, clock) => {
  const session = new Session()
  const [one] = await session.startTwoFrozen(t, clock)
  session.owner = 'gone.1'
  t.equal(await (await connect(t, one.url('/'))).next(), ' false')
})
