import type { RequestOptions } from 'node:https'
import type { AddressInfo, Server as NetServer } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import type { FastifyInstance } from 'fastify'
import { TestConnection } from './test-connection.ts'
import { Transcript } from './transcript.ts'
import type { Contract, ExpectOptions, Received, Sent } from './types.ts'
import { askForUpgrade, type UpgradeOptions } from './upgrade.ts'

export interface ConnectOptions<F extends string = 'event'>
  extends ExpectOptions<F>, UpgradeOptions {}

/**
 * The part of a Fastify instance that `connect` uses. It fits instances with any type parameters.
 */
export type AnyApp = Pick<FastifyInstance, 'server' | 'listen'> & { ready (): PromiseLike<unknown> }

/**
 * Opens a WebSocket to an app, over TCP. An app that does not listen yet is made to listen on a
 * free port of 127.0.0.1. The test must close the app.
 *
 * `R`: a route of `defineWebsocketRoute`, or a contract. `url`: path and query, as a browser takes
 * them. Resolves also when the upgrade is refused: see `refused`. Rejects when there is no answer
 * within `timeoutMs`.
 */
export async function connect<R = unknown, F extends string = 'event'> (
  app: AnyApp, url: string | URL, options: ConnectOptions<F> = {}
): Promise<TestConnection<Received<R>, Sent<R>, F, Contract<R>>> {
  const fail = new Transcript().expectation()
  await listen(app)
  const { server } = app
  const where = { ...addressOf(server), path: encodePath(String(url)) }
  const answer = await askForUpgrade(where, server instanceof TlsServer, options, fail)
  return new TestConnection(answer, options)
}

/** Encodes a path as browsers do. One that needs no encoding stays as it is, dots included. */
function encodePath (url: string): string {
  if (url.startsWith('/') && !/[^!-~]|["#'<>\\^`{}]/.test(url)) return url
  const { pathname, search } = new URL(url.startsWith('/') ? `ws://localhost${url}` : url, BASE)
  return pathname + search
}

const BASE = 'ws://localhost/'

// Two clients may connect at once to an app that does not listen yet.
const listening = new WeakMap<object, Promise<unknown>>()

async function listen (app: AnyApp): Promise<void> {
  await app.ready()
  const { server } = app
  if (server.listening) return
  const started = listening.get(server) ??
    app.listen({ host: '127.0.0.1', port: 0 }).finally(() => listening.delete(server))
  listening.set(server, started)
  await started
}

function addressOf (server: NetServer): RequestOptions {
  // Certificates of tests are self-signed.
  const options = { agent: false, rejectUnauthorized: false }
  const address = server.address() as AddressInfo | string
  if (typeof address === 'string') return { ...options, socketPath: address }
  const isAny = address.address === '::' || address.address === '0.0.0.0'
  return { ...options, host: isAny ? 'localhost' : address.address, port: address.port }
}
