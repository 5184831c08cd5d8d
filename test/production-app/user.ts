import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { startProxy } from '../helpers/proxy.ts'
import type { Teardown } from '../helpers/server.ts'
import type { Project } from './project.ts'

export const RETRY = { retry: true }
/** Leaves room for several backoffs of up to 10 s. */
const TIMEOUT_MS = 90_000

/** How long the first token and the later ones last, such as `'3s'`. With null, for ever. */
export interface Lifetimes {
  first: string | null
  later: string | null
  /** Further claims of the later tokens, which prevent a renewal. */
  laterClaims?: object
}

export type User = Awaited<ReturnType<typeof openUser>>

/** Runs the project's client, 10 ms away from a node. `link.targetPort` is the next node. */
export async function openUser (
  t: Teardown, { folder, secret }: Project, id: string | number, port: number,
  { first, later, laterClaims }: Lifetimes = { first: '1h', later: '1h' }
) {
  const load = createRequire(join(folder, 'package.json'))
  const { describeFailure, openClient } = load('./src/client.ts')
  const { viewList } = load('./src/view.ts')
  const sign = (lifetime: string | null, claims?: object): string => load('fast-jwt')
    .createSigner({ key: secret, expiresIn: lifetime ?? undefined })({ sub: id, ...claims })

  const link = await startProxy(t, port)
  link.delayMs = 10
  const login = { refreshes: 0, expiries: 0 }
  let token: string | undefined
  const { client, api } = openClient(`ws://127.0.0.1:${link.port}/ws`, {
    user: id,
    getToken ({ refresh }: { refresh: boolean }) {
      if (refresh) {
        login.refreshes++
        token = sign(later, laterClaims)
      }
      return (token ??= sign(first))
    }
  })
  t.teardown(() => client.close())
  client.subscribe(({ reason }: { reason?: string }) => {
    if (reason === 'login expired') login.expiries++
  })

  const view = { items: [] as Array<{ id: number, text: string }>, status: 'loading' }
  function watch (listId: number): void {
    viewList(api, listId, (items: typeof view.items, status: string) => {
      Object.assign(view, { items, status })
    })
  }
  return { name: String(id), client, api, link, login, view, watch, describeFailure }
}

/** Like `until`, for what can take a client's longest backoff. */
export async function eventually (condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS
  while (!await condition()) {
    if (performance.now() > deadline) throw new Error(`never true: ${String(condition)}`)
    await delay(10)
  }
}
