import type { ChildProcess } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { connect, type NatsConnection, type NodeConnectionOptions } from '@nats-io/transport-node'
import type { Test } from 'tap'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import type { Engine } from '../../../src/index.ts'
import {
  engineConformance, skipReason, type EngineHarness
} from '../../../src/testing/engines/index.ts'
import { EngineNode } from '../../../src/testing/engines/node.ts'
import { startNats } from '../brokers.ts'
import type { Proxy } from '../proxy.ts'
import type { Teardown } from '../server.ts'
import { forkFixture } from '../server-process.ts'

/** The error of an engine call while the broker is unavailable. */
export const DOWN = { code: 'FST_WEBSOCK_ENGINE_DOWN' }

/** Starts an engine, and waits until it is up or down. It is stopped when the test ends. */
export async function startEngine (
  t: Teardown, engine: Engine, turn: 'up' | 'down' = 'up'
): Promise<EngineNode> {
  const node = new EngineNode(engine)
  t.teardown(() => node.stop())
  await node.engine.start(node)
  await node.until(() => node.turns.at(-1) === turn, turn)
  return node
}

/** Opens a NATS connection that reconnects quickly. It is closed when the test ends. */
export async function openNats (
  t: Teardown, port: number, options: NodeConnectionOptions = {}
): Promise<NatsConnection> {
  const quick = { reconnectTimeWait: 50 }
  const connection = await connect({ ...!options.servers && { port }, ...quick, ...options })
  t.teardown(() => connection.close())
  return connection
}

/** A NATS server whose clients may use all subjects, or only one. */
export async function natsHarness (t: Teardown): Promise<EngineHarness & { port: number }> {
  const write = (folder: string, subject: string): Promise<void> => writeFile(
    `${folder}/server.conf`,
    'no_auth_user: all, authorization: { users: [ { user: all, password: all, permissions: { ' +
    `publish: "${subject}", subscribe: "${subject}" } } ] }`
  )
  const broker = await startNats(t, ['--config', 'server.conf'], (folder) => write(folder, '>'))
  const allow = async (subject: string): Promise<void> => {
    await write(broker.folder, subject)
    await broker.reload(/Reloaded server configuration/)
  }
  // nats-server may never respond to a client that connects during a reload.
  const options = { timeout: 5_000, waitOnFirstConnect: true }
  return {
    port: broker.port,
    createEngine: async () => natsEngine(await openNats(t, broker.port, options)),
    restartBroker: () => broker.restart(),
    freezeBroker: () => broker.freeze(),
    thawBroker: () => broker.thaw(),
    allowOnly: (topic) => allow(`websock.${topic}`),
    allowAll: () => allow('>')
  }
}

/** A conformance harness for Redis. `ask` sends a command to every server. */
export function redisHarness (
  brokers: { restart(): Promise<void>, freeze(): void, thaw(): void },
  createEngine: () => Engine, ask: (...command: string[]) => Promise<unknown>, ...always: string[]
): EngineHarness {
  const user = ['ACL', 'SETUSER', 'default']
  return {
    hasLog: true,
    addsOnce: true,
    createEngine,
    restartBroker: () => brokers.restart(),
    freezeBroker: () => brokers.freeze(),
    thawBroker: () => brokers.thaw(),
    allowOnly: async (topic) => {
      await ask(...user, 'resetchannels', `&websock:${topic}`, ...always)
    },
    allowAll: async () => { await ask(...user, 'allchannels') }
  }
}

export function runConformance (
  t: { test: (name: string, options: object, run: () => Promise<void>) => unknown },
  harness: EngineHarness,
  cases = engineConformance
): void {
  for (const { name, run, ...needs } of cases) {
    void t.test(name, { skip: skipReason(needs, harness) }, () => run(harness))
  }
}

/** Waits until an engine is down, then asserts that it recovers. */
export async function assertComesBack (
  t: Test, node: EngineNode, mend: () => unknown
): Promise<void> {
  await node.until(() => node.turns.length === 2, 'down')
  await t.rejects(node.publish('topic', 1), DOWN)
  await mend()
  await node.isUp(1)
  await node.subscribe('topic')
  await node.publish('topic', 2)
  await node.receives(1)
  t.strictSame(node.turns, ['up', 'down', 'up'])
}

/** Asserts that a publication is not resent if the connection drops before its acknowledgement. */
export async function assertSentOnce (
  t: Test, subscriber: EngineNode, publisher: EngineNode, proxy: Proxy
): Promise<void> {
  await subscriber.subscribe('topic')
  proxy.isMute = true
  const published = publisher.publish('topic', 1)
  await subscriber.receives(1)
  proxy.isMute = false
  proxy.cut()
  await t.rejects(published)
  await publisher.isUp(1)
  await publisher.publish('topic', 2)
  await subscriber.until(() => subscriber.numbers.includes(2), 'the next one')
  t.strictSame(subscriber.numbers, [1, 2])
}

export function forkEngines (
  t: Teardown, kind: string, port: number | string, mode: 'plain' | 'sharded' = 'plain'
): ChildProcess {
  return forkFixture(t, 'engine-process.js', [kind, `${port}`, mode])
}
