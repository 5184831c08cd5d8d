import { setImmediate as turn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import { connect, type Client } from '../../../helpers/client.ts'
import { GossipNetwork, type NetworkKind } from '../network.ts'
import {
  authentication, expectNoMessage, makeGame, UNKNOWN, type Game, type GossipOptions
} from '../server.ts'

/**
 * One step of a table row. `who` names one or more clients, separated by spaces.
 *
 * If `what` is a Gossip event, the client sends that request with `value` as its payload.
 * `answer` is then the expected error, the expected fields, or undefined for a plain success.
 */
export type Step = readonly [who: string, what: string, value?: unknown, answer?: unknown]

// Otherwise, `what` is one of these actions:
//
// connects     Connects, and authenticates with the payload `value` unless that is null.
// disconnects  Closes the connection.
// sends        Sends `value`, and expects `answer` if given. Strings and bytes are sent unencoded.
// receives     Expects `value` as the next message.
// isNotified   Expects the event `value` with the payload `answer` and a generated ref.
// getsNothing  Asserts that no message has arrived.
// discards     Discards the messages that have arrived.
// isClosed     Expects the close code `value`.
// ping, pong   Sends that control frame.
// advances     Advances the servers' clock by `value` milliseconds.

/**
 * The clients of a row, each with its `authenticate` payload, or null to stay unauthenticated.
 * `A2` is the second connection of game A.
 */
type Cast = Readonly<Record<string, object | null>>
/** Test cases by title. */
export type Table = Readonly<Record<string, readonly [cast: Cast, ...steps: Step[]]>>

export const joins = (who: string, channel: string | null, error?: string): Step =>
  [who, 'channels/subscribe', { channel }, error]
export const quits = (who: string, channel: string | null, error?: string): Step =>
  [who, 'channels/unsubscribe', { channel }, error]

export function times (count: number, ...steps: Step[]): Step[] {
  return Array.from({ length: count }, () => steps).flat()
}

export function each<T> (items: readonly T[], steps: (item: T, index: number) => Step[]): Step[] {
  return items.flatMap(steps)
}

export const LINKS = {
  description: 'd',
  homepage_url: 'http://d.example',
  connections: [
    { type: 'web', url: 'http://d.example/play' },
    { type: 'secure telnet', host: 'd.example', port: 4000 }
  ]
}

/** The games of one row. H is not displayed, and the players of P are hidden. */
function gamesOf (row: number): Game[] {
  const more = { D: LINKS, H: { display: false }, P: { display_players: false } }
  return Object.entries({ A: {}, B: {}, C: {}, ...more })
    .map(([letter, options]) => makeGame(`${letter}${row}x`, options))
}

/** Runs each row as a test with its own games. Its sockets are spread over the nodes. */
export async function playTables (
  t: Test, tables: Readonly<Record<string, Table>>, on: NetworkKind,
  options: GossipOptions = { onlineForMs: 3_600_000, heartbeatMs: 3_600_000 }
): Promise<void> {
  const games = Object.values(tables).flatMap(Object.keys).flatMap((_, row) => gamesOf(row))
  const network = await GossipNetwork.start(t, await on.open(t), { games, ...options })
  let next = 0
  for (const [title, rows] of Object.entries(tables)) {
    await t.test(title, async (t) => {
      for (const [name, [cast, ...steps]] of Object.entries(rows)) {
        const row = next++
        // Takes the previous row's games offline.
        if (options.timersByHand === true) network.pass(120_000)
        await t.test(name, (t) => new Script(t, network, row).play(cast, steps))
      }
    })
  }
}

const FRESH = '(fresh)'
const PLACEHOLDER = /@([A-Z])(?:\.(lower|id|secret|ID|SECRET))?/g
const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/

/** Expands a step into steps in which one client sends or expects one message. */
export function simplify ([names, what, value, answer]: Step): Step[] {
  return names.split(' ').flatMap((who): Step[] => {
    if (what === 'isNotified') {
      return [[who, 'receives', { event: value, ref: FRESH, payload: answer }]]
    }
    if (!what.includes('/')) {
      return [[who, what, value],
        ...answer === undefined ? [] : [[who, 'receives', answer] as const]]
    }
    const result = typeof answer === 'string' ? { status: 'failure', error: answer } : answer
    return [
      [who, 'sends', { event: what, ref: 1, payload: value }],
      [who, 'receives', { event: what, ref: 1, ...result ?? { status: 'success' } }]
    ]
  })
}

class Script {
  readonly t: Test
  readonly network: GossipNetwork
  readonly row: number
  readonly #clients = new Map<string, Client>()
  #key = ''
  #equal = 0

  constructor (t: Test, network: GossipNetwork, row: number) {
    this.t = t
    this.network = network
    this.row = row
  }

  async play (cast: Cast, steps: readonly Step[]): Promise<void> {
    for (const [who, payload] of Object.entries(cast)) await this.#do([who, 'connects', payload])
    // The earlier clients were notified of the later ones.
    for (const who of Object.keys(cast)) await this.#do([who, 'discards'])
    for (const step of steps.flatMap(simplify)) await this.#do(step)
    for (const who of this.#clients.keys()) await this.#do([who, 'disconnects'])
    // One assertion for all: tap takes a millisecond for each.
    this.t.pass(`${this.#equal} messages as expected`)
  }

  async #do ([who, what, value]: Step): Promise<unknown> {
    const { nodes } = this.network
    if (what === 'advances') return this.network.pass(value as number)
    if (what === 'connects') {
      const node = nodes[(this.row + this.#clients.size) % nodes.length]
      this.#clients.set(who, await connect(this.t, node!.url))
    }
    const client = this.#clients.get(who) as Client
    // Waits for the publications of earlier steps, so that an answer comes after them.
    if (this.#clients.size > 1) await this.network.settle()
    switch (what) {
      case 'connects':
        if (value === null) return
        client.send(authentication(this.#gameOf(who), value as object))
        while ((await client.nextJson<any>()).event !== 'heartbeat');
        return this.network.settle()
      case 'discards':
        client.send('{')
        while (await client.next() !== UNKNOWN);
        return
      case 'sends':
        return client.send(
          value instanceof Uint8Array ? value : this.#fill(value).replaceAll('@key', this.#key)
        )
      case 'receives': return this.#compare(await client.nextJson(), value,
        `${who} < ${String(value)}`)
      case 'getsNothing': return expectNoMessage(client)
      case 'ping': {
        const pong = new Promise((resolve) => { client.socket.once('pong', resolve) })
        client.socket.ping('body')
        return this.t.equal(String(await pong), 'body')
      }
      case 'pong': return client.socket.pong('unasked')
      case 'disconnects': {
        client.close()
        await client.closed
        this.#clients.delete(who)
        const count = (): number => nodes.reduce((sum, { sockets }) => sum + sockets, 0)
        while (count() > this.#clients.size) await turn()
        return
      }
      case 'isClosed':
        return this.t.strictSame(await client.closed, { code: value, reason: 'goodbye' })
      default: throw new Error(`no step is named ${what}`)
    }
  }

  #compare (received: any, expected: unknown, label: string): void {
    if (UUID.test(received.ref)) received.ref = FRESH
    if (UUID.test(received.payload?.key)) {
      this.#key = received.payload.key
      received.payload.key = '@key'
    }
    for (const achievement of received.payload?.achievements ?? []) achievement.key = '@key'
    const filled = JSON.parse(this.#fill(expected))
    if (isDeepStrictEqual(received, filled)) this.#equal++
    else this.t.strictSame(received, filled, label)
  }

  /** `@A` stands for the short name of the game A, `@A.id` for its id, `@A.ID` for capitals. */
  #fill (message: unknown): string {
    const text = typeof message === 'string' ? message : JSON.stringify(message)
    return text.replaceAll(PLACEHOLDER, (_, letter: string, field = 'name') => {
      const { short_name: name, client_id: id, client_secret: secret } = this.#gameOf(letter)
      const fields: Record<string, string> = { name, id, secret }
      const value = fields[field.toLowerCase()] ?? name.toLowerCase()
      return field === field.toUpperCase() ? value.toUpperCase() : value
    })
  }

  #gameOf (who: string): Game {
    return this.network.nodes[0]!.games.get(`${who[0]}${this.row}x`) as Game
  }
}
