// Loopback TCP accepts megabytes in one write, which hides faults in backpressure. A Unix socket
// accepts about as little as a real network.
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import root, { type Test } from 'tap'
import { skipOnWindows } from './browser.ts'
import { test, type FrozenClock } from './frozen-clock.ts'
import { connectRaw, RawClient } from './raw.ts'
import { listen, type App, type Teardown, type TestServer } from './server.ts'

export type Listen = (app: App) => Promise<Pick<TestServer, 'app' | 'url'>>

/** Runs a test with a frozen clock twice: over TCP, and over a Unix socket. */
export function testOnBothSockets (
  title: string, run: (t: Test, listen: Listen, clock: FrozenClock) => Promise<void>
): void {
  test(`TCP: ${title}`, (t, clock) => run(t, listen, clock))
  const unixTitle = `Unix socket: ${title}`
  const skip = skipOnWindows('A Unix socket')
  if (skip === false) test(unixTitle, async (t, clock) => run(t, await prepareUnixSocket(t), clock))
  else void root.test(unixTitle, { skip }, () => {})
}

async function prepareUnixSocket (t: Teardown): Promise<Listen> {
  const folder = await mkdtemp(join(tmpdir(), 'websock-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const socketPath = join(folder, 'socket')
  return async (app) => {
    await app.listen({ path: socketPath })
    return { app, url: (path) => `ws+unix:${socketPath}:${path}` }
  }
}

/** Opens a socket of the kind that the app listens on, without a handshake. */
export async function connectRawTo (t: Teardown, app: App): Promise<RawClient> {
  const address = app.server.address()!
  if (typeof address !== 'string') return connectRaw(t, address.port)
  const socket = connect(address)
  t.teardown(() => socket.destroy())
  await once(socket, 'connect')
  return new RawClient(socket)
}
