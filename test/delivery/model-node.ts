import type { WebsockOptions } from '../../src/index.ts'
import { confirm, crash, JOB, type Context } from '../helpers/client/site.ts'
import { procedure } from '../helpers/procedures/server.ts'
import type { Random } from '../helpers/random.ts'
import { addUntyped, startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { MAX_MESSAGE_BYTES, type Device, type Task } from './model-device.ts'

/** What the nodes of a round share. */
export interface World {
  readonly random: Random
  readonly devices: Device[]
  /** The options that vary between rounds. */
  readonly limits: WebsockOptions
  /** The latest connection of each device. */
  readonly connections: Map<Device, Context>
}

interface State {
  readonly device: Device
  document: number
  hasOpened?: boolean
}

/** Starts a node whose route does what each task says, and records that in its device. */
export function startNode (t: Teardown, world: World): Promise<TestServer> {
  const websocketHandler = {
    async init ({ params }: { params: { id: number } }, ws: Context) {
      const device = world.devices[params.id]!
      world.connections.set(device, ws)
      if (world.random(2) === 0) await delay(30)
      if (device.isAsked) await askForToken(device, ws)
      if (world.random(6) === 0) crash()
      return ws.ok({ device, document: 0 })
    },
    guard (message: Task | { input: Task }, _state: State, ws: Context) {
      const { fault, guardMs = 0 } = 'input' in message ? message.input : message
      return after(guardMs, () => fault === 'guard' ? ws.stop('normal', 1011) : undefined)
    },
    handleIn (task: Task, state: State, ws: Context) {
      if (task.open === undefined) return handle(task, state, ws)
      state.document = task.open
      // The first one is that of `onOpen`.
      if (state.hasOpened === true) state.device.switches++
      state.hasOpened = true
    },
    handleInfo: ({ ms, throws }: { ms: number, throws: boolean }) =>
      after(ms, () => throws ? crash() : undefined),
    procedures: {
      save: procedure.mutation({ input: JOB, handler: (task, { state }) => handle(task, state) })
    }
  }
  const route = { schema: { websocket: { receive: JOB } }, websocketHandler }
  return startServer(t, (app) => addUntyped(app, { '/:id': route }), {
    level: 'silent',
    fastify: { forceCloseConnections: true },
    websock: {
      ...world.limits,
      maxMessageBytes: MAX_MESSAGE_BYTES,
      // The clock runs ahead of a slow machine's sockets.
      heartbeatIntervalMs: 0,
      closeTimeoutMs: 20_000
    }
  })
}

async function askForToken (device: Device, ws: Context): Promise<void> {
  try {
    await ws.ask(confirm)
  } catch (error) {
    const hasTimedOut = String(error).includes('ms have passed')
    if (hasTimedOut && !device.hasSentSinceOpen && !device.hasBadLink) device.lockouts++
    throw error
  }
}

/** `ws` is undefined for a call. */
function handle (task: Task, { device, document }: State, ws?: Context): unknown {
  const fate = device.fates[task.n]!
  device.begun.push(task.n)
  fate.begunIn.push(document)
  const finish = (): unknown => {
    if (task.fault === 'stops' && ws !== undefined) return ws.stop(new Error('cannot save'))
    if (task.fault !== undefined) crash()
    fate.isHandled = true
  }
  if (task.asks !== true) return after(task.ms ?? 0, finish)
  // The question is optional, so the task also finishes if a close rejects it.
  return ws?.ask(confirm).then(finish, finish)
}

/** Calls `action` synchronously for 0. */
function after (ms: number, action: () => unknown): unknown {
  return ms === 0 ? action() : delay(ms).then(action)
}

function delay (ms: number): Promise<void> {
  return new Promise((resolve) => { setTimeout(resolve, ms) })
}
