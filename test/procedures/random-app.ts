// Procedures of every kind for the random test. They wait until it resumes them, and record what
// the library does to them.
import { topic, typed } from '../../src/index.ts'
import { aborted, procedure, statusError } from '../helpers/procedures/server.ts'

/** The input of every procedure. */
export interface Plan {
  /** Unique in the run, and also the ref of the call. */
  readonly id: number
  readonly room: number
  readonly waitsInMiddleware: boolean
  readonly waitsInHandler: boolean
  readonly waitsInCleanup: boolean
  readonly outcome: 'result' | 'rejection' | 'end'
}

export interface Trace {
  readonly room: number
  readonly signal: AbortSignal
  /** True for a join or a stream whose `revokeOn` has resolved. */
  isRevocable: boolean
  isInStep: boolean
  /** How often each of its cleanups has run. */
  readonly cleanups: Array<{ runs: number }>
  /** True once a cleanup has started. */
  isOver: boolean
}

export const accessTo = (room: number): string => `access ${room}`
export const newsOf = (room: number): string => `news ${room}`
export const logOf = (room: number) =>
  topic<{ Message: object }>(`log ${room}`, { keep: { messages: 1000, ms: 3_600_000 } })

const STREAM_LENGTH = 5

export class RandomApp {
  readonly traces = new Map<number, Trace>()
  /** The functions that resume a waiting step or cleanup. */
  readonly waiting: Array<() => void> = []
  readonly violations: string[] = []

  readonly #authorized = procedure.use((plan: Plan, call) => this.#authorize(plan, call))

  readonly procedures = {
    query: this.#declare('query', {}),
    mutation: this.#declare('mutation', {}),
    concurrentMutation: this.#declare('mutation', { concurrent: true }),
    append: this.#declare('mutation', {}, ({ id, room }, call) => call.append(logOf(room), { id })),
    join: this.#declare('join', { message: typed() }, enterRoom),
    concurrentJoin: this.#declare('join', { message: typed(), concurrent: true }, enterRoom),
    follow: this.#declare('join', { message: typed() }, (plan, call) => {
      return call.follow(logOf(plan.room), { last: 3 })
    }),
    stream: this.#authorized.stream({
      input: typed(),
      handler: (plan, call) => this.#stream(plan, call)
    })
  }

  #declare (
    kind: 'query' | 'mutation' | 'join', options: object, act?: (plan: Plan, call: any) => unknown
  ): object {
    const handler = (plan: Plan, call: any) => this.#step(plan, async () => {
      await act?.(plan, call)
      if (plan.waitsInHandler) await this.#wait()
      this.#defer(plan, call)
      if (plan.outcome === 'rejection') throw statusError(409)
      if (plan.outcome === 'end' && kind === 'join') call.end()
      return plan.id
    })
    return this.#authorized[kind]({ ...options, input: typed(), handler })
  }

  #authorize (plan: Plan, call: any): Promise<void> {
    if (this.traces.has(plan.id)) this.violations.push(`${plan.id} has started twice`)
    const { room } = plan
    const trace: Trace = {
      room, signal: call.signal, isRevocable: false, isInStep: false, cleanups: [], isOver: false
    }
    this.traces.set(plan.id, trace)
    return this.#step(plan, async () => {
      this.#defer(plan, call)
      await call.revokeOn(accessTo(room))
      trace.isRevocable = call.kind === 'join' || call.kind === 'stream'
      if (plan.waitsInMiddleware) await this.#wait(call.signal)
    })
  }

  async * #stream (plan: Plan, call: any): AsyncGenerator<number> {
    this.#defer(plan, call)
    for (let index = 0; index < STREAM_LENGTH; index++) {
      if (plan.waitsInHandler) await this.#step(plan, () => this.#wait(call.signal))
      yield index
    }
    if (plan.outcome === 'rejection') throw statusError(409)
  }

  async #step<Result> ({ id }: Plan, run: () => Promise<Result>): Promise<Result> {
    const trace = this.traces.get(id)!
    if (trace.isOver) this.violations.push(`a step of ${id} follows its cleanup`)
    trace.isInStep = true
    try {
      return await run()
    } finally {
      trace.isInStep = false
    }
  }

  #defer (plan: Plan, call: any): void {
    const trace = this.traces.get(plan.id)!
    const cleanup = { runs: 0 }
    trace.cleanups.push(cleanup)
    call.defer(async () => {
      if (trace.isInStep) this.violations.push(`a cleanup of ${plan.id} runs beside its step`)
      trace.isOver = true
      cleanup.runs++
      if (plan.waitsInCleanup) await this.#wait()
    })
  }

  #wait (signal?: AbortSignal): Promise<void> {
    const resumed = new Promise<void>((resolve) => this.waiting.push(resolve))
    return signal === undefined ? resumed : Promise.race([resumed, aborted(signal)])
  }
}

async function enterRoom ({ id, room }: Plan, call: any): Promise<void> {
  await call.subscribe(newsOf(room))
  await call.subscribe(`online ${room}`, { handlePresence: () => call.send('presence') })
  call.track(`online ${room}`, `user ${id % 3}`)
  call.send('welcome')
}
