// The server of pacing-matrix.test.ts.
import { createHash } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { createProcedure } from '../../../src/index.ts'
import { addUntyped, type App } from '../../helpers/server.ts'

export const PLACES = [
  'init', 'task in init', 'task in handleIn', 'task in async handleIn', 'async handleIn', 'timer',
  'procedure'
] as const

export interface Workload {
  /** Where the paced senders run. */
  readonly place: typeof PLACES[number]
  readonly senders: number
  /** How many messages each of them sends. */
  readonly messages: number
  readonly messageBytes: number
  readonly broadcasts: number
  readonly replyBytes: number
}

/** Text that compression shrinks by only a quarter. */
const NOISE = createHash('shake256', { outputLength: 1_500_000 }).digest('base64')

/** Adds the route, and returns a live record of what it has done. */
export function addPacingRoute (app: App, workload: Workload) {
  const { place, senders, messages, messageBytes, broadcasts, replyBytes } = workload
  const server = {
    ws: undefined as any,
    finishedSenders: 0,
    hasBroadcast: false,
    mostBytesWhenDrained: 0
  }

  async function pace (sender: number): Promise<void> {
    const { ws } = server
    for (let index = 0; index < messages; index++) {
      ws.send({ from: `sender ${sender}`, index, text: NOISE.slice(0, messageBytes) })
      if (!await ws.drained()) break
      server.mostBytesWhenDrained = Math.max(server.mostBytesWhenDrained, ws.bufferedBytes)
    }
    server.finishedSenders++
  }

  async function broadcast (): Promise<void> {
    for (let index = 0; index < broadcasts; index++) {
      app.websock.broadcast('room', { from: 'room', index, text: NOISE.slice(0, 5000) })
      await turn()
    }
    server.hasBroadcast = true
  }

  /** Starts the senders and the broadcasts in one tick. */
  function start (run: (send: () => Promise<void>) => unknown): Promise<unknown> {
    const running = Array.from({ length: senders }, (_, sender) => run(() => pace(sender)))
    return Promise.all([...running, broadcast()])
  }

  function startInCallback (): unknown {
    const { ws } = server
    const createResult = () => ws.push({ from: 'result', index: 0 })
    if (place === 'init' || place === 'async handleIn') {
      return start((send) => send()).then(createResult)
    }
    void start(place === 'timer' ? setImmediate : (send) => ws.run(send))
    return place === 'task in async handleIn' ? Promise.resolve(createResult()) : createResult()
  }

  const download = createProcedure().query({
    async handler () {
      await start((send) => send())
      return { from: 'result', index: 0 }
    }
  })

  addUntyped(app, {
    '/': {
      schema: { websocket: { receive: {}, send: {} } },
      websocketHandler: {
        init (_args, ws) {
          server.ws = ws
          ws.subscribe('room')
          return place.endsWith('init') ? startInCallback() : undefined
        },
        handleIn ({ event, index }, _state, ws) {
          if (event === 'start') return startInCallback()
          return ws.push({ from: 'reply', index, text: NOISE.slice(0, replyBytes) })
        },
        procedures: { download }
      }
    }
  })
  return server
}
