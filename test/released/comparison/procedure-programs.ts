// Programs in which two clients call procedures. Each call has a script for its handler.
import { pick, type Random } from '../../helpers/random.ts'

export const TOPICS = ['a', 'b']

/** Inputs and results. A program has the key. */
export const VALUES = {
  absent: undefined,
  null: null,
  number: 0,
  string: 'é😀',
  date: new Date(0),
  nested: { list: [1, { at: new Date(1) }], absent: undefined, ref: 1, position: 'x' }
}

const PATHS = {
  query: 2, validated: 1, mutation: 3, concurrent: 1, stream: 2, join: 5, concurrentJoin: 1
}
const ACTIONS = {
  wait: 2,
  block: 2,
  defer: 2,
  failingDefer: 1,
  broadcast: 3,
  publish: 1,
  append: 2,
  revokeOn: 2,
  sendOnSocket: 1,
  subscribeSocket: 1
}
const JOIN_ACTIONS = { ...ACTIONS, subscribe: 8, follow: 4, track: 3, send: 3, end: 1, abort: 1 }
const ACTIONS_BY_PATH = {
  query: ACTIONS,
  validated: ACTIONS,
  concurrent: ACTIONS,
  mutation: { ...ACTIONS, setState: 6 },
  stream: { ...ACTIONS, yield: 12 },
  join: { ...JOIN_ACTIONS, setState: 2 },
  concurrentJoin: JOIN_ACTIONS
}
const ENDINGS = { return: 16, crash: 1, reject: 1, unavailable: 1, declared: 1 }
const ON_SERVER = { broadcast: 3, publish: 1, store: 3, revoke: 2, endJoins: 1, clearHistory: 1 }
const STEPS = { call: 12, server: 6, cancel: 4, unblock: 2, disconnect: 2, elapse: 3 }

export interface Action {
  readonly name: keyof typeof JOIN_ACTIONS | 'setState' | 'yield'
  readonly topic: string
}

export interface CallStep {
  readonly type: 'call'
  readonly id: number
  readonly client: number
  readonly path: keyof typeof PATHS
  readonly value: keyof typeof VALUES
  readonly retry: boolean
  readonly middleware: readonly Action[]
  readonly actions: readonly Action[]
  readonly ending: keyof typeof ENDINGS
}

export interface ServerStep {
  readonly type: 'server'
  readonly id: number
  readonly name: keyof typeof ON_SERVER
  readonly topic: string
}

/** Unless a step `settles`, the next one follows in the same tick. */
export type Step = { readonly settles: boolean } & (
  | CallStep
  | ServerStep
  | { readonly type: 'cancel', readonly id: number }
  | { readonly type: 'unblock' }
  | { readonly type: 'disconnect', readonly client: number }
  | { readonly type: 'elapse', readonly ms: number }
)

/** A program is JSON, and stays valid without any item of its arrays. */
export interface ProcedureProgram {
  readonly closedBy: 'client' | 'server'
  readonly steps: readonly Step[]
}

export function generateProcedureProgram (random: Random): ProcedureProgram {
  const steps = Array.from({ length: 18 }, (_, id) =>
    id < 2 ? generateListener(random, id) : generateStep(random, id))
  return { closedBy: pick(random, ['client', 'server'] as const), steps }
}

/** Generates a join that succeeds, so that the later steps have someone to affect. */
function generateListener (random: Random, id: number): Step {
  const actions = (['subscribe', 'follow'] as const)
    .map((name) => ({ name, topic: pick(random, TOPICS) }))
  const call = generateCall(random, id, id)
  return { ...call, path: 'join', middleware: [], actions, ending: 'return', settles: true }
}

function generateStep (random: Random, id: number): Step {
  const settles = random(10) < 7
  const client = random(4) === 0 ? 1 : 0
  const type = pickWeighted(random, STEPS)
  switch (type) {
    case 'call': return { ...generateCall(random, id, client), settles }
    case 'server': {
      const name = pickWeighted(random, ON_SERVER)
      return { type, id, name, topic: pick(random, TOPICS), settles }
    }
    case 'cancel': return { type, id: id - 1 - pick(random, [0, 0, 1, random(id)]), settles }
    case 'unblock': return { type, settles }
    case 'disconnect': return { type, client, settles }
    // Enough for a reconnect or a rejoin, and for the timeout of a call.
    case 'elapse': return { type, ms: pick(random, [2_000, 2_000, 12_000]), settles: true }
  }
}

function generateCall (random: Random, id: number, client: number): CallStep {
  const path = pickWeighted(random, PATHS)
  return {
    type: 'call',
    id,
    client,
    path,
    value: pick(random, Object.keys(VALUES) as Array<keyof typeof VALUES>),
    retry: random(3) === 0,
    middleware: random(5) === 0 ? generateActions(random, ACTIONS) : [],
    actions: generateActions(random, ACTIONS_BY_PATH[path]),
    ending: pickWeighted(random, ENDINGS)
  }
}

function generateActions (
  random: Random, weights: Partial<Record<Action['name'], number>>
): Action[] {
  return Array.from({ length: random(5) }, () =>
    ({ name: pickWeighted(random, weights), topic: pick(random, TOPICS) }))
}

/** Picks a key, with a probability that is proportional to its weight. */
function pickWeighted<Key extends string> (
  random: Random, weights: Readonly<Partial<Record<Key, number>>>
): Key {
  const entries = Object.entries(weights) as Array<[Key, number]>
  const keys = entries.flatMap(([key, weight]) => Array<Key>(weight).fill(key))
  return keys[random(keys.length)]!
}
