import { Type, type FastifyPluginAsyncTypebox, type TSchema } from '@fastify/type-provider-typebox'
import { typed } from 'fastify-websock'

/** A call is `[2, id, action, payload]`. Its result is `[3, id, payload]`. */
const call = <Action extends string, Payload extends TSchema>(action: Action, payload: Payload) =>
  Type.Tuple([Type.Literal(2), Type.String({ maxLength: 36 }), Type.Literal(action), payload])

const Call = Type.Union([
  call('BootNotification', Type.Object({ chargePointVendor: Type.String() })),
  // OCPP-J 1.6, section 4.2.1: an empty payload may be `{}` or `null`.
  call('Heartbeat', Type.Union([Type.Object({}), Type.Null()])),
  call('StatusNotification', Type.Object({ connectorId: Type.Integer(), status: Type.String() }))
])

/**
 * A central system for charge points that speak OCPP 1.6.
 *
 * In production, authenticate both routes in a hook. Otherwise anyone can call a station, or
 * connect under its name and receive its calls.
 */
export const ocpp: FastifyPluginAsyncTypebox = async (app) => {
  const now = (): string => new Date().toISOString()
  const calls = new CallQueues()

  app.get('/ocpp/:station', {
    schema: {
      params: Type.Object({ station: Type.String({ maxLength: 48 }) }),
      websocket: { receive: Call, send: typed<unknown[]>(), answer: typed<unknown[]>() }
    },
    websocketOptions: { subprotocols: ['ocpp1.6'], requireSubprotocol: true },
    websocketHandler: {
      init ({ params: { station } }, ws) {
        ws.track('stations', station)
        return ws.ok({ station })
      },
      on: {
        2: {
          BootNotification: ([, id], _state, ws) =>
            ws.push([[3, id, { status: 'Accepted', currentTime: now(), interval: 300 }]]),
          Heartbeat: ([, id], _state, ws) => ws.push([[3, id, { currentTime: now() }]]),
          StatusNotification ([, id, , { connectorId, status }], { station }, ws) {
            ws.log.info({ station, connectorId, status }, 'status')
            return ws.push([[3, id, {}]])
          }
        }
      },
      handleInvalid ({ message, error }, _state, ws) {
        // Only calls get an error response.
        if (!Array.isArray(message) || message[0] !== 2) return
        const isKnown = Call.anyOf.some(({ items }) => items[2].const === message[2])
        const isUnknownAction = typeof message[2] === 'string' && !isKnown
        const code = isUnknownAction ? 'NotImplemented' : 'FormationViolation'
        // OCPP 2.0.1 prescribes "-1" when the id cannot be read. OCPP 1.6 leaves this case open.
        const id = typeof message[1] === 'string' && message[1].length <= 36 ? message[1] : '-1'
        return ws.push([[4, id, code, error.message, {}]])
      }
    }
  })

  /** Calls a charge point: `POST /stations/cp1/Reset` with `{ "type": "Soft" }`. */
  app.post('/stations/:station/:action', {
    schema: {
      params: Type.Object({ station: Type.String(), action: Type.String() }),
      body: Type.Object({})
    }
  }, async ({ params: { station, action }, body }, reply) => {
    const entry = app.websock.presence('stations').findLast(({ key }) => key === station)
    if (entry === undefined) return reply.code(404).send()
    const [, , ...answer] = await calls.enqueue(entry.address, () =>
      app.websock.ref(entry.address).ask<unknown[]>((ref) => [2, ref, action, body]))
    return answer
  })
}

const MAX_QUEUED_CALLS = 100

/**
 * OCPP-J 1.6, section 4.1.1: a call is sent only after the previous one was answered or timed out.
 * The queues are per process. With several nodes, route all calls for a station to the same node.
 */
class CallQueues {
  readonly #queues = new Map<string, { last: Promise<unknown>, length: number }>()

  /** Runs `send` once all earlier calls to this connection have settled. */
  async enqueue<Result> (address: string, send: () => Promise<Result>): Promise<Result> {
    const queue = this.#queues.get(address) ?? { last: Promise.resolve(), length: 0 }
    if (queue.length >= MAX_QUEUED_CALLS) {
      const error = new Error('Too many calls are queued for this station')
      throw Object.assign(error, { statusCode: 429 })
    }
    // An earlier call's error goes to its own caller, and must not block this one.
    const result = queue.last.then(send, send)
    queue.last = result
    queue.length++
    this.#queues.set(address, queue)
    try {
      return await result
    } finally {
      queue.length--
      if (queue.length === 0) this.#queues.delete(address)
    }
  }
}
