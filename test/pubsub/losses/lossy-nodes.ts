import type { Test } from 'tap'
import type { Engine, EngineListener, WebsockOptions } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import type { FrozenClock } from '../../helpers/frozen-clock.ts'
import { until } from '../../helpers/until.ts'
import { startViewNode } from '../live-views.ts'

const LOST_KIND = 10

/** An engine that records its announcements. `before` can delay or reject a publication. */
export function createEngine (network: MemoryNetwork) {
  const inner = network.createEngine()
  const link = {
    listener: undefined as unknown as EngineListener,
    announcements: [] as Array<{ topics?: string[], all?: true }>,
    before: async (_topic: string, _isAnnouncement: boolean): Promise<void> => {},
    cut: () => network.goDown(inner),
    mend: () => network.goUp(inner)
  }
  const engine: Engine = {
    ...inner,
    start: (listener) => inner.start(link.listener = listener),
    async publish (topic, payload) {
      const isAnnouncement = payload[1] === LOST_KIND
      const text = isAnnouncement ? Buffer.from(payload).toString() : ''
      if (isAnnouncement) {
        const { topics, all } = JSON.parse(text.slice(text.indexOf('{')))
        link.announcements.push(all === undefined ? { topics } : { all })
      }
      await link.before(topic, isAnnouncement)
      await inner.publish(topic, payload)
    }
  }
  return { engine, link }
}

/** Starts a node that publishes, and one with clients, whose broker connection stays up. */
export async function start (t: Test, clock?: FrozenClock, options: WebsockOptions = {}) {
  const network = new MemoryNetwork({ log: true })
  const [first, second] = [createEngine(network), createEngine(network)]
  const writer = await startViewNode(t, first.engine, options)
  const reader = await startViewNode(t, second.engine, options)
  const areReady = (): boolean => writer.websock.ready() && reader.websock.ready()
  await (clock?.runUntil(areReady) ?? until(areReady))
  const { link } = first
  const lose = (...topics: string[]): void => {
    link.cut()
    for (const topic of topics) writer.websock.broadcast(topic, { n: 1 })
    link.mend()
  }
  const interrupted = (): string[] => reader.interruptions.map(({ name }) => name)
  const { link: readerLink, engine: readerEngine } = second
  return { network, writer, reader, link, readerLink, readerEngine, lose, interrupted }
}

export async function reject (): Promise<void> { throw new Error('rejected') }
