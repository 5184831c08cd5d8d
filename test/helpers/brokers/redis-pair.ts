import { startRedis, type Broker } from '../brokers.ts'
import { startProxy, type Proxy } from '../proxy.ts'
import type { Teardown } from '../server.ts'
import { connectAdmin, type RedisAdmin } from './redis-clients.ts'

interface Server { readonly broker: Broker, readonly admin: RedisAdmin }

/** A Redis master and its replica behind one address, which routes to the master. */
export class RedisPair {
  readonly t: Teardown
  readonly proxy: Proxy
  #first: Server
  #other: Server

  constructor (t: Teardown, proxy: Proxy, first: Server, other: Server) {
    this.t = t
    this.proxy = proxy
    this.#first = first
    this.#other = other
  }

  get port (): number { return this.proxy.port }

  get master (): Broker { return this.#first.broker }

  async ask (...command: string[]): Promise<void> {
    for (const { admin } of [this.#first, this.#other]) await admin.ask(...command)
  }

  /** Promotes the replica, so that there are two masters. New connections go to the new one. */
  async promoteOther (): Promise<void> {
    await this.#other.admin.ask('REPLICAOF', 'NO', 'ONE')
    ;[this.#first, this.#other] = [this.#other, this.#first]
    this.proxy.targetPort = this.#first.broker.port
  }

  /** Demotes the former master. Resolves when it replicates the new one. */
  async demoteFormer (): Promise<void> {
    const { admin } = this.#other
    await admin.ask('REPLICAOF', '127.0.0.1', `${this.#first.broker.port}`)
    const ask = () => admin.ask<string>('INFO', 'replication')
    await admin.until(ask, (info) => info.includes('master_link_status:up'), 30_000)
  }

  /** Runs an endless script for one second, during which Redis replies BUSY to all commands. */
  async refuseForAMoment (): Promise<void> {
    const { broker, admin } = this.#first
    await admin.ask('CONFIG', 'SET', 'busy-reply-threshold', '50')
    const script = (await connectAdmin(this.t, broker.port))
      .ask('EVAL', 'while true do end', '0').catch(() => {})
    await admin.until(() => admin.ask<string>('PING').catch(String), (text) => /BUSY/.test(text))
    const until = performance.now() + 1_000
    await admin.until(async () => performance.now(), (now) => now > until)
    await admin.ask('SCRIPT', 'KILL')
    await script
  }
}

export async function startRedisPair (t: Teardown): Promise<RedisPair> {
  const servers = await Promise.all([0, 1].map(async () => {
    const broker = await startRedis(t)
    const admin = await connectAdmin(t, broker.port)
    await admin.ask('CONFIG', 'SET', 'repl-diskless-sync-delay', '0')
    return { broker, admin }
  }))
  const [master, replica] = servers as [Server, Server]
  const pair = new RedisPair(t, await startProxy(t, master.broker.port), master, replica)
  await pair.demoteFormer()
  return pair
}
