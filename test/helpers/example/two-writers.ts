// Runs an app on two nodes, with writes that commit in one order and are broadcast in another.
import { isDeepStrictEqual } from 'node:util'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { WebSocket } from 'ws'
import { joinRoom } from '../../../src/client/index.ts'
import type * as Library from '../../../src/index.ts'
import { loadBuilt } from '../built.ts'
import { apiOf, openClient } from '../client/open-client.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../random.ts'
import { buildApp, listen, type Teardown } from '../server.ts'
import { gate, turns, until } from '../until.ts'
import { createNetwork } from './plugins.ts'

// The kanban imports the built package, so this file does too.
export const library = loadBuilt('fastify-websock') as typeof Library

const ROUNDS = 12
const WRITERS_PER_NODE = 4

type JoinRoom = (procedure: any, input: any, options: any) => unknown

export interface SharedApp {
  /** The database, which the nodes have as `server.store`. */
  readonly store: any
  /** The names of the store's methods whose results are delayed. */
  readonly writeMethods: readonly string[]
  readonly procedures: object
  /** Makes one random call, which must succeed and use one of `writeMethods`. */
  readonly write: (api: any, random: Random) => Promise<unknown>
  /** Joins with `join`, and resolves with a function that returns what the page shows. */
  readonly show: (api: any, join: JoinRoom) => Promise<() => unknown>
  /** Resolves with what every page should show. */
  readonly load: () => Promise<unknown>
}

/**
 * Runs rounds of random writes, joins and reconnects, and compares each screen with the store after
 * each round. Resolves with the first screen that differs, or with undefined.
 */
export async function findWrongScreen (t: Teardown, app: SharedApp): Promise<object | undefined> {
  const random = randomFrom(FUZZ_SEED)
  const releases = delayResults(app)
  const urls = await startNodes(t, app)
  const writers = urls.flatMap((url) => {
    return Array.from({ length: WRITERS_PER_NODE }, () => apiOf(openClient(t, url)))
  })
  const pendingWrites: Array<() => Promise<void>> = []
  const steadyPages = await Promise.all(urls.map((url) => openPage(t, url, app)))
  const reconnecting = await openPage(t, pick(random, urls), app)

  async function commitWrite (api: unknown): Promise<void> {
    const reply = app.write(api, random)
    await Promise.race([reply, until(() => releases.length > 0)])
    const release = releases.pop()!
    pendingWrites.push(async () => {
      release()
      await reply
    })
  }

  async function broadcastInRandomOrder (count: number): Promise<void> {
    for (let done = 0; done < count; done++) {
      const [finish] = pendingWrites.splice(random(pendingWrites.length), 1)
      await finish!()
      // The in-memory broker needs only turns of the event loop to reach the other node.
      await turns()
    }
  }

  for (let round = 0; round < ROUNDS; round++) {
    for (const api of writers) await commitWrite(api)
    // These two pages get a snapshot that is newer than the remaining broadcasts.
    await broadcastInRandomOrder(random(pendingWrites.length))
    const visitor = await openPage(t, pick(random, urls), app)
    await broadcastInRandomOrder(random(pendingWrites.length))
    await reconnecting.reconnect()
    await broadcastInRandomOrder(pendingWrites.length)

    const stored = await app.load()
    for (const page of [...steadyPages, visitor, reconnecting]) {
      const shown = await page.read()
      if (!isDeepStrictEqual(shown, stored)) return { seed: FUZZ_SEED, round, shown, stored }
    }
    visitor.close()
  }
  return undefined
}

/** Makes each write commit immediately, and add a function to the array that lets it return. */
function delayResults ({ store, writeMethods }: SharedApp): Array<() => void> {
  const releases: Array<() => void> = []
  for (const name of writeMethods) {
    const write = store[name].bind(store)
    store[name] = async (...args: unknown[]) => {
      const result = await write(...args)
      const { open, opened } = gate()
      releases.push(open)
      await opened
      return result
    }
  }
  return releases
}

function startNodes (t: Teardown, { store, procedures }: SharedApp): Promise<string[]> {
  const network = createNetwork()
  const roundTrip = library.createProcedure().query({ handler () {} })

  async function startNode (): Promise<string> {
    const { app } = buildApp(t)
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    app.decorate('store', store)
    await app.register(library.websock, { engine: network.createEngine() })
    app.get('/', {
      websocketHandler: {
        init: (_args, ws) => ws.ok({ user: 'ann' }),
        procedures: { ...procedures, roundTrip }
      }
    })
    const { url } = await listen(app)
    await app.websock.engineReady()
    return url('/')
  }

  return Promise.all([startNode(), startNode()])
}

async function openPage (t: Teardown, url: string, app: SharedApp) {
  const sockets: WebSocket[] = []
  class RecordedSocket extends WebSocket {
    constructor (address: string, protocols?: string[]) {
      super(address, protocols)
      sockets.push(this)
    }
  }
  const client = openClient(t, url, { WebSocket: RecordedSocket, maxWaitMs: 5 })
  const api = apiOf(client)
  let joins = 0
  let snapshots = 0
  const readScreen = await app.show(api, (procedure, input, options) => {
    joins++
    return joinRoom(procedure, input, {
      ...options,
      onJoin (joined) {
        options.onJoin(joined)
        snapshots++
      }
    })
  })
  await until(() => snapshots === joins)

  return {
    close: () => client.close(),
    async reconnect (): Promise<void> {
      snapshots = 0
      sockets.at(-1)!.terminate()
      await until(() => snapshots === joins)
    },
    /** Resolves with the screen, after all that the page's node has sent so far. */
    async read (): Promise<unknown> {
      await api.roundTrip()
      return readScreen()
    }
  }
}
