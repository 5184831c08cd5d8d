import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { errorCodes } from 'fastify-websock'
import { DeviceMessage, jsonAndBytes, type Chunk, type Reading } from './device-codec.ts'

export interface GatewayOptions {
  readonly isDeviceToken: (deviceId: string, token: string) => Promise<boolean>
  readonly isOperatorToken: (token: string) => Promise<boolean>
  /**
   * A device's old and new connection can save at the same time, so order readings by `measuredAt`.
   * With `deviceId`, that also identifies a duplicate. If a device keeps sending more than twice as
   * fast as this saves, a deploy loses readings, whatever its time limit.
   */
  readonly saveReading: (deviceId: string, reading: Static<typeof Reading>) => Promise<void>
  /** Chunks can arrive out of order too, so write each one at its `offset`. */
  readonly saveChunk: (deviceId: string, chunk: Static<typeof Chunk>) => Promise<void>
  /** How long an HTTP request waits for the device's answer. Default: 5,000. */
  readonly commandTimeoutMs?: number
}

interface DeviceConnection {
  readonly address: string
  readonly connectedAt: number
}

const Params = Type.Object({ deviceId: Type.String({ pattern: '^[\\w-]{1,64}$' }) })
const CommandName = Type.Enum(['lock', 'unlock'])
const Command = Type.Object({ event: Type.Literal('command'), name: CommandName })
const Answer = Type.Object({ ok: Type.Boolean() })
const Rejected = Type.Object({ event: Type.Literal('rejected'), reason: Type.String() })

/** Devices connect to `/devices/:deviceId/socket`, and operators reach them over HTTP. */
export const deviceGateway: FastifyPluginAsyncTypebox<GatewayOptions> = async (app, options) => {
  const { commandTimeoutMs = 5000 } = options

  app.get('/devices/:deviceId/socket', {
    schema: {
      params: Params,
      websocket: { receive: DeviceMessage, send: Type.Union([Command, Rejected]), answer: Answer }
    },
    websocketOptions: {
      codec: jsonAndBytes,
      maxMessageBytes: 32_768, // A larger frame closes the connection with 1009.
      // A device that loses power counts as online for about 25 s, until its heartbeat fails.
      heartbeatIntervalMs: 15_000,
      heartbeatTimeoutMs: 10_000
    },
    async preHandler (request, reply) {
      const token = bearerTokenOf(request)
      if (token === undefined || !await options.isDeviceToken(request.params.deviceId, token)) {
        return reply.code(401).send({ message: 'Invalid device token' })
      }
    },
    websocketHandler: {
      init ({ params: { deviceId } }, ws) {
        // Later than every known connection, even if this node's clock is behind. Still, keep the
        // nodes' clocks synchronized, and let a device abort one attempt before it starts the next,
        // or the wrong connection can win.
        const [previous] = connectionsOf(deviceId)
        const connectedAt = Math.max(Date.now(), (previous?.connectedAt ?? 0) + 1)
        ws.subscribe(topicOf(deviceId))
        ws.track(topicOf(deviceId), deviceId, { connectedAt })
        replaceOlderConnections(deviceId, ws.id)
        return ws.ok({ deviceId })
      },
      // Settles a race with a connection on another node, of which `init` did not know yet.
      handlePresence (_diff, { deviceId }, ws) {
        replaceOlderConnections(deviceId, ws.id)
      },
      // Keeps the device connected after a broker outage. Presence recovers automatically.
      handleGap () {},
      on: {
        event: {
          // An uncaught error would close the connection, and drop the messages that are queued.
          async reading (reading, { deviceId }, ws) {
            try {
              await options.saveReading(deviceId, reading)
            } catch (error) {
              ws.log.error({ err: error, deviceId }, 'Could not save a reading')
            }
          },
          async chunk (chunk, { deviceId }, ws) {
            try {
              await options.saveChunk(deviceId, chunk)
            } catch (error) {
              ws.log.error({ err: error, deviceId }, 'Could not save a chunk')
            }
          }
        }
      },
      // By default the connection would close, and drop the valid messages that are queued.
      handleInvalid ({ error }, _state, ws) {
        return ws.push({ event: 'rejected', reason: error.message })
      }
    }
  })

  app.get('/devices/:deviceId', {
    schema: { params: Params },
    onRequest: requireOperator
  }, async ({ params }) => {
    return { online: connectionsOf(params.deviceId).length > 0 }
  })

  app.post('/devices/:deviceId/commands', {
    schema: { params: Params, body: Type.Object({ name: CommandName }) },
    onRequest: requireOperator
  }, async ({ params, body }, reply) => {
    const [newest] = connectionsOf(params.deviceId)
    if (newest === undefined) {
      // In a broker outage, the devices of other nodes count as offline too. To tell the caller,
      // respond with 503 while `app.websock.stats().engine?.connected` is false.
      return reply.code(409).send({ message: 'The device is offline' })
    }
    const device = app.websock.ref(newest.address)
    const command: Static<typeof Command> = { event: 'command', name: body.name }
    try {
      const { ok } = await device.ask<Static<typeof Answer>>(command, {
        timeoutMs: commandTimeoutMs
      })
      return { ok }
    } catch (error) {
      if (error instanceof errorCodes.FST_WEBSOCK_NO_ANSWER) {
        return reply.code(504).send({ message: error.message })
      }
      throw error
    }
  })

  /** Returns a device's connections on all nodes, the newest first. */
  function connectionsOf (deviceId: string): DeviceConnection[] {
    const connections = app.websock.presence(topicOf(deviceId)).map(({ address, meta }) => {
      const { connectedAt } = meta as { connectedAt: number }
      return { address, connectedAt }
    })
    return connections.sort(newestFirst)
  }

  /** Closes the device's other connections, if the one at `ownAddress` is the newest. */
  function replaceOlderConnections (deviceId: string, ownAddress: string): void {
    const [newest, ...older] = connectionsOf(deviceId)
    if (newest?.address !== ownAddress) {
      return
    }
    for (const { address } of older) {
      // Not awaited: `init` and new readings would wait for the old backlog, or a crashed node.
      void app.websock.ref(address).replace()
    }
  }

  async function requireOperator (request: FastifyRequest, reply: FastifyReply) {
    const token = bearerTokenOf(request)
    if (token === undefined || !await options.isOperatorToken(token)) {
      return reply.code(401).send({ message: 'Invalid operator token' })
    }
  }
}

function bearerTokenOf (request: FastifyRequest): string | undefined {
  return request.headers.authorization?.match(/^Bearer (.+)$/i)?.[1]
}

function topicOf (deviceId: string): string {
  return `device ${deviceId}`
}

/** The address breaks a tie, so that all nodes agree on the order. */
function newestFirst (a: DeviceConnection, b: DeviceConnection): number {
  if (a.connectedAt !== b.connectedAt) {
    return b.connectedAt - a.connectedAt
  }
  return a.address < b.address ? 1 : -1
}
