import type { ChildProcess } from 'node:child_process'
import { on } from 'node:events'
import type { Teardown } from '../../helpers/server.ts'
import { forkFixture } from '../../helpers/server-process.ts'
import { until } from '../../helpers/until.ts'
import type { Game } from './server.ts'

/** A game that uses the client gossiphaus, in a process that is killed when the test ends. */
export class Gossiphaus {
  readonly #child: ChildProcess
  readonly #events: Array<{ event: string, message: any }> = []

  constructor (t: Teardown, url: string, { client_id, client_secret }: Game, more: object = {}) {
    const config = JSON.stringify({ url, client_id, client_secret, ...more })
    this.#child = forkFixture(t, 'gossiphaus-client.js', [config])
    this.#child.on('message', (message: any) => {
      if (message.type === 'event') this.#events.push(message)
    })
  }

  /** Resolves with the next message of this event, whatever its ref. */
  async next (event: string): Promise<any> {
    const find = (): number => this.#events.findIndex((one) => one.event.split(':')[0] === event)
    await until(() => find() !== -1, event)
    return this.#events.splice(find(), 1)[0]?.message
  }

  get errors (): unknown[] {
    return this.#events.filter(({ event }) => event === 'error' || event === 'failed')
  }

  /** Calls a function of the package: `send`, `addPlayer`, `findPlayer` … */
  async call (name: string, ...args: unknown[]): Promise<any> {
    const results = on(this.#child, 'message')
    this.#child.send({ call: name, args })
    for await (const [{ type, value, error }] of results) {
      if (type !== 'result') continue
      if (error !== undefined) throw new Error(error)
      return value
    }
  }
}
