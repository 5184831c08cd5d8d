import { setImmediate as turn } from 'node:timers/promises'
import Fastify, { type FastifyInstance } from 'fastify'
import type { KeptTopic } from '../../../src/index.ts'
import { gate } from '../../helpers/until.ts'
import type { ServerLibrary } from '../baseline.ts'
import type { Action, CallStep, ServerStep } from './procedure-programs.ts'

/** Records an event. Only the events of one subject are compared in their order. */
export type Report = (subject: string, event: unknown) => void

interface Input { readonly id: number, readonly value: unknown }

/** Rejects every value but a number, and strips `state` from the result. */
const VALIDATED = {
  type: 'object', properties: { id: { type: 'integer' }, value: { type: 'number' } }
} as const

/** A server whose procedures follow the scripts of a program. */
export class ProcedureServer {
  readonly app: FastifyInstance
  readonly #library: ServerLibrary
  readonly #calls: ReadonlyMap<number, CallStep>
  readonly #report: Report
  /** What the action `block` waits for. */
  #gate = gate()

  constructor (library: ServerLibrary, calls: readonly CallStep[], report: Report) {
    this.#library = library
    this.#calls = new Map(calls.map((call) => [call.id, call]))
    this.#report = report
    this.app = Fastify({ logger: reportErrors((text) => report(`logged ${text}`, 'once')) })
  }

  /** Returns the URL of the route, to which a client appends its name. */
  async start (): Promise<string> {
    const { default: websock, typed } = this.#library
    await this.app.register(websock, { drain: { batchIntervalMs: 0 } })
    this.app.get('/:name', {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        init: ({ params }: any, ws: any) => ws.ok({ name: params.name }),
        handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push({ info }),
        terminate: ({ type, code }: any, state: any) => {
          this.#report(`connection ${state?.name}`, { type, code, state })
        },
        procedures: this.#defineProcedures()
      }
    } as never)
    return (await this.app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  }

  unblock (): void {
    this.#gate.open()
    this.#gate = gate()
  }

  /** Unblocks all handlers, including those that have not started. */
  stopBlocking (): void { this.#gate.open() }

  async perform ({ id, name, topic }: ServerStep): Promise<void> {
    const { websock } = this.app
    const message = { [name]: id }
    switch (name) {
      case 'broadcast': websock.broadcast(topic, message); break
      case 'publish': websock.publish(topic, message); break
      case 'store': await websock.broadcast(this.#kept(topic), message); break
      case 'revoke': await websock.revoke(topic); break
      case 'endJoins': await websock.endJoins(topic); break
      case 'clearHistory': await websock.clearHistory(this.#kept(topic)); break
    }
  }

  #defineProcedures (): object {
    const { createProcedure, typed } = this.#library
    const input = typed<Input>()
    const procedure: any = createProcedure()
      .errors({ DECLARED: typed() })
      .use(async ({ id }: Input, call) => {
        this.#report(`handler ${id}`, 'started')
        call.signal.addEventListener('abort', () => this.#report(`signal ${id}`, 'aborted'))
        for (const action of this.#calls.get(id)!.middleware) await this.#act(id, action, call)
      })
    const handler = async (given: Input, call: any): Promise<unknown> => {
      for (const action of this.#calls.get(given.id)!.actions) {
        await this.#act(given.id, action, call)
      }
      return this.#end(given, call)
    }
    return {
      query: procedure.query({ input, handler }),
      validated: procedure.query({ input: VALIDATED, output: VALIDATED, handler }),
      mutation: procedure.mutation({ input, handler }),
      concurrent: procedure.mutation({ input, handler, concurrent: true }),
      join: procedure.join({ input, message: typed(), handler }),
      concurrentJoin: procedure.join({ input, message: typed(), handler, concurrent: true }),
      stream: procedure.stream({ input, handler: this.#stream.bind(this) })
    }
  }

  async * #stream (input: Input, call: any): AsyncGenerator<unknown> {
    try {
      for (const action of this.#calls.get(input.id)!.actions) {
        if (action.name === 'yield') yield { topic: action.topic }
        else await this.#act(input.id, action, call)
      }
      yield this.#end(input, call)
    } finally {
      this.#report(`handler ${input.id}`, 'left its generator')
    }
  }

  async #act (id: number, { name, topic }: Action, call: any): Promise<unknown> {
    const message = { [name]: id, topic }
    switch (name) {
      case 'wait': case 'yield': return await turn()
      case 'block': return await this.#gate.opened
      case 'defer': return call.defer(() => this.#report(`handler ${id}`, `cleaned up ${topic}`))
      case 'failingDefer': return call.defer(() => fail())
      case 'broadcast': return this.app.websock.broadcast(topic, message)
      case 'publish': return this.app.websock.publish(topic, message)
      case 'append': return call.append(this.#kept(topic), message, { id: `${id}` })
      case 'revokeOn': return call.revokeOn(topic)
      case 'sendOnSocket': return call.ws.send(message)
      case 'subscribeSocket': return call.ws.subscribe(topic)
      case 'setState': return call.setState({ ...call.state, [topic]: id })
      case 'follow': return call.follow(this.#kept(topic), { last: 2 })
      case 'track': return call.track(topic, call.state.name, id)
      case 'send': return call.send(message)
      case 'end': return call.end()
      case 'abort': return call.end(Object.assign(new Error('ended'), { statusCode: 409 }))
      case 'subscribe':
        return call.subscribe(topic, {
          handleInfo: (info: unknown) => call.send({ info }),
          handlePresence: ({ joins, leaves }: any) =>
            call.send({ joins: joins.length, leaves: leaves.length })
        })
    }
  }

  #end ({ id, value }: Input, call: any): unknown {
    switch (this.#calls.get(id)!.ending) {
      case 'return': return { id, value, state: call.state }
      case 'crash': return fail()
      case 'reject': return fail(403)
      case 'unavailable': return fail(503)
      case 'declared': throw call.error('DECLARED', { value })
    }
  }

  #kept (topic: string): KeptTopic<object> {
    return this.#library.topic<{ Message: object }>(`kept ${topic}`, {
      keep: { messages: 3, ms: 3_600_000 }
    })
  }
}

/** Creates a logger that reports errors. A later version may add warnings. */
function reportErrors (report: (text: string) => void) {
  function write (line: string): void {
    const { msg, err } = JSON.parse(line)
    report(`${msg} ${err?.code ?? ''}`)
  }
  return { level: 'error', stream: { write } }
}

function fail (statusCode?: number): never {
  throw Object.assign(new Error('failed on purpose'), { statusCode })
}
