import { setImmediate as turn } from 'node:timers/promises'
import type { PresenceDiff } from '../../../src/index.ts'
import type { PresenceMessage } from '../../../src/server/pubsub/presence/messages.ts'
import type { Presence } from '../../../src/server/pubsub/presence/presence.ts'
import { createPresence } from './nodes.ts'

export interface Delivery {
  readonly from: string
  readonly to: string
  readonly isDirect: boolean
  readonly message: PresenceMessage
}

/** Nodes on a broker that orders messages only within a topic. The test controls the clock. */
export class PresenceNetwork {
  readonly nodes = new Map<string, Presence>()
  readonly diffs: Array<PresenceDiff & { node: string }> = []
  /** The snapshot parts that were delivered. */
  parts: Delivery[] = []
  /** Messages for which it returns true stay in flight. */
  isDelayed = (_delivery: Delivery): boolean => false
  /** Messages for which it returns true are lost. */
  isLost = (_delivery: Delivery): boolean => false
  #inFlight: Delivery[] = []

  start (node: string): Presence {
    const presence = createPresence({
      node,
      sendToNodes: (message, only) => {
        for (const to of only === undefined ? this.nodes.keys() : [only]) {
          if (to === node) continue
          this.#inFlight.push({ from: node, to, isDirect: only !== undefined, message })
        }
      },
      onPresenceDiff: (diff) => { this.diffs.push({ ...diff, node }) }
    })
    this.nodes.set(node, presence)
    void presence.synchronize()
    return presence
  }

  /** Delivers messages, and the responses to them, without advancing the clock. */
  async settle (): Promise<void> {
    for (let round = 0; round < 4; round++) {
      await turn()
      const arrived = this.#inFlight.filter((each) => !this.isDelayed(each) && !this.isLost(each))
      this.#inFlight = this.#inFlight.filter(this.isDelayed)
      for (const delivery of arrived) this.#deliver(delivery)
    }
    await turn()
  }

  #deliver (delivery: Delivery): void {
    const { from, to, isDirect, message } = delivery
    if (message.type === 'part') this.parts.push(delivery)
    if (isDirect) this.nodes.get(to)?.receiveDirect(from, message)
    else this.nodes.get(to)?.receive(from, message)
  }

  async pass (seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const presence of this.nodes.values()) presence.tick()
      await this.settle()
    }
  }
}

export function keysOf (presence: Presence, topic = 'room'): string[] {
  return presence.of(topic).map(({ key }) => key).sort()
}
