import type { WebsockOptions } from '../../../src/index.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import type { Teardown } from '../../helpers/server.ts'

const OPERATOR = { authorization: 'Bearer operator-token' }

/** What the gateway saves. Several nodes can share one. */
export class Store {
  /** The `measuredAt` of each saved reading. */
  readonly readings: number[] = []
  readonly chunks: object[] = []
  /** Runs before each save. Replace it to make the store slow, or to make it fail. */
  beforeSave = async (): Promise<void> => {}
}

export interface GatewaySetup {
  readonly store?: Store
  readonly websock?: WebsockOptions
  readonly commandTimeoutMs?: number
}

export type Gateway = Awaited<ReturnType<typeof startGateway>>

/** Starts one node of the recipe. */
export async function startGateway (
  t: Teardown, { store = new Store(), websock = {}, commandTimeoutMs }: GatewaySetup = {}
) {
  const options = {
    commandTimeoutMs,
    isDeviceToken: async (deviceId: string, token: string) => token === `token-of-${deviceId}`,
    isOperatorToken: async (token: string) => token === 'operator-token',
    async saveReading (_deviceId: string, { measuredAt }: { measuredAt: number }) {
      await store.beforeSave()
      store.readings.push(measuredAt)
    },
    async saveChunk (deviceId: string, { offset, bytes }: { offset: number, bytes: Uint8Array }) {
      await store.beforeSave()
      store.chunks.push({ deviceId, offset, bytes: [...bytes] })
    }
  }
  const server = await startPlugin(t, 'recipes/device-gateway', { options, websock })
  const { app } = server
  return {
    ...server,
    store,
    /** Connects a device, which is a plain `ws` client. */
    connectDevice (deviceId = 'door') {
      const headers = { authorization: `Bearer token-of-${deviceId}` }
      return connect(t, server.url(`/devices/${deviceId}/socket`), { headers })
    },
    async command (name: string, deviceId = 'door') {
      const url = `/devices/${deviceId}/commands`
      const response = await app.inject().post(url).headers(OPERATOR).body({ name })
      return { status: response.statusCode, body: response.json() }
    },
    async isOnline (deviceId = 'door'): Promise<boolean> {
      return (await app.inject().get(`/devices/${deviceId}`).headers(OPERATOR)).json().online
    },
    countConnections: (deviceId = 'door') => app.websock.presence(`device ${deviceId}`).length
  }
}

export const reading = (measuredAt: number) => ({ event: 'reading', measuredAt, celsius: 21.5 })

export const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

/** Waits for the next command and answers it. Returns its name. */
export async function answer (device: Client, ok: unknown = true): Promise<string> {
  const { name, ref } = await device.nextJson<{ name: string, ref: string }>()
  device.send({ ok, ref })
  return name
}
