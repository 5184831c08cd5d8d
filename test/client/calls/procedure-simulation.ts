// The client's `api` on a fake socket, with one procedure of each kind.
import {
  createApi, joinRoom, type JoinReference, type JoinRoomOptions, type MutationReference,
  type QueryReference, type StreamReference, type Subscription
} from '../../../src/client/index.ts'
import {
  simulate, type Fields, type Options, type Simulation
} from '../../helpers/client/simulation.ts'
import type { Teardown } from '../../helpers/server.ts'

export interface CardsApi {
  readonly cards: {
    readonly list: QueryReference<unknown, unknown>
    readonly move: MutationReference<unknown, unknown, { FULL: unknown, LATE: unknown }>
    readonly words: StreamReference<unknown, unknown>
    readonly watch: JoinReference<unknown, unknown, unknown>
  }
  readonly card: { readonly move: MutationReference<unknown, unknown, { FULL: unknown }> }
}

export async function simulateApi (
  t: Teardown, options?: Options
): Promise<{ sim: Simulation, api: CardsApi }> {
  const sim = await simulate(t, options)
  return { sim, api: createApi(sim.client as never) as CardsApi }
}

/** Joins `cards.watch` on any client. */
export function watchCards (
  client: object, input?: unknown, options?: JoinRoomOptions<unknown, unknown>
): Subscription {
  const api = createApi(client as never) as CardsApi
  return joinRoom(api.cards.watch, input, options)
}

/** The newest call that the client has sent on its current connection. */
export function lastCall ({ socket }: Simulation): Fields & { ref: string } {
  return socket.sent.findLast((frame) => '$call' in frame) as Fields & { ref: string }
}

/** The values of one field, such as `$leave`, in the frames of the current connection. */
export function sentValues ({ socket }: Simulation, field: string): unknown[] {
  return socket.sent.filter((frame) => field in frame).map((frame) => frame[field])
}
