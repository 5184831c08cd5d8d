import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import { startProxy } from '../../helpers/proxy.ts'
import { FUZZ_SEED, randomFrom } from '../../helpers/random.ts'
import { startServerProcess, type ServerProcess } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'

const CLIENTS = 50
const IN_FLIGHT = 4

const random = randomFrom(FUZZ_SEED)

/** The records of all clients. */
const ledger = {
  confirmed: new Set<string>(),
  codes: {} as Record<number, number>,
  refusals: {} as Record<number, number>,
  onRefusal: (): void => {}
}

/**
 * Sends numbered messages until it is stopped. After each reconnect it retries the unacknowledged
 * ones.
 */
class PersistentClient {
  readonly id: number
  readonly url: string
  readonly #unconfirmed: string[] = []
  readonly over: Promise<void>
  sent = 0
  #stopping = false
  /** True when the client has received an acknowledgement on its current connection. */
  served = false

  constructor (id: number, url: string) {
    this.id = id
    this.url = url
    this.over = this.#run()
  }

  /**
   * Stops sending. `over` resolves when all messages are acknowledged, unless `unconfirmed` allows
   * some to stay pending.
   */
  stop (unconfirmed = false): void {
    this.#stopping = true
    if (unconfirmed) this.#unconfirmed.length = 0
  }

  async #run (): Promise<void> {
    while (!this.#stopping || this.#unconfirmed.length > 0) {
      await this.#connectOnce()
      this.served = false
      await later(5 + random(20))
    }
  }

  async #connectOnce (): Promise<void> {
    const socket = new WebSocket(this.url)
    let opened = false
    socket.on('unexpected-response', (_request, response) => {
      const status = response.statusCode ?? 0
      ledger.refusals[status] = (ledger.refusals[status] ?? 0) + 1
      ledger.onRefusal()
      response.resume()
      socket.terminate()
    })
    socket.on('error', () => ledger.onRefusal())
    socket.on('open', () => {
      opened = true
      for (const message of this.#unconfirmed) socket.send(message)
      this.#fill(socket)
    })
    socket.on('message', (data: Buffer) => {
      const at = this.#unconfirmed.indexOf(`${data}`)
      if (at >= 0) this.#unconfirmed.splice(at, 1)
      ledger.confirmed.add(`${data}`)
      this.served = true
      this.#fill(socket)
    })
    const code = await new Promise<number>((resolve) => socket.on('close', resolve))
    if (opened && !this.#isDone) ledger.codes[code] = (ledger.codes[code] ?? 0) + 1
  }

  get #isDone (): boolean { return this.#stopping && this.#unconfirmed.length === 0 }

  #fill (socket: WebSocket): void {
    while (!this.#stopping && this.#unconfirmed.length < IN_FLIGHT) {
      const message = `${this.id}.${++this.sent}`
      this.#unconfirmed.push(message)
      socket.send(message)
    }
    if (this.#isDone) socket.close(1000)
  }
}

const TITLE = 'four deploys behind one port: no confirmed message is lost, all clients reconnect'
void t.test(TITLE, { timeout: 120_000 }, async (t) => {
  const stored = new Map<string, number>()
  const ends: Record<string, number> = {}
  const start = async (): Promise<ServerProcess> => {
    const server = await startServerProcess(t, 'deploy-server.js')
    server.child.on('message', ({ type, value }: { type: string, value: string }) => {
      if (type === 'stored') stored.set(value, (stored.get(value) ?? 0) + 1)
      if (type === 'terminated') ends[value] = (ends[value] ?? 0) + 1
    })
    return server
  }
  const first = start()
  let upcoming = start()
  let current = await first
  const proxy = await startProxy(t, current.port)
  const url = `ws://127.0.0.1:${proxy.port}/`
  const clients = Array.from({ length: CLIENTS }, (_, id) => new PersistentClient(id, url))
  t.teardown(() => { for (const client of clients) client.stop(true) })
  const allServed = (): boolean => clients.every(({ served }) => served)

  const closeTimes: number[] = []
  for (let deploy = 0; deploy < 4; deploy++) {
    await until(allServed, 'all clients are served')
    const next = await upcoming
    if (deploy < 3) upcoming = start()
    const refused = new Promise<void>((resolve) => { ledger.onRefusal = resolve })
    const closed = current.next<number>('closed')
    // The proxy switches either before the old server drains, or after its first rejection.
    if (deploy % 2 === 0) proxy.targetPort = next.port
    current.child.kill('SIGTERM')
    if (deploy % 2 === 1) {
      await refused
      proxy.targetPort = next.port
    }
    current.child.send('release')
    closeTimes.push(Math.round(await closed))
    t.equal(await current.exited, 0, 'the old process ends by itself')
    current = next
  }
  await until(allServed, 'the last server serves all clients')
  for (const client of clients) client.stop()
  await Promise.all(clients.map(({ over }) => over))

  const sent = clients.reduce((sum, client) => sum + client.sent, 0)
  const twice = [...stored.values()].filter((times) => times > 1).length
  t.comment(`${sent} messages, ${twice} stored more than once; app.close() took ${closeTimes} ms`)
  t.strictSame(ledger.codes, { 1012: CLIENTS * 4 }, 'every client got 1012, once for each deploy')
  t.strictSame(Object.keys(ledger.refusals), ['503'], 'clients that reconnected too early got 503')
  t.equal(ledger.confirmed.size, sent, 'all messages were confirmed in the end')
  const lost = [...ledger.confirmed].filter((message) => !stored.has(message))
  t.strictSame(lost, [], 'every acknowledged message is stored')
  t.equal(ends['shutdown'], CLIENTS * 4, 'terminate ran for each connection that a deploy ended')
})
