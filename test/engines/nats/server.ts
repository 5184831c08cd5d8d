import { writeFile } from 'node:fs/promises'
import type { NatsConnection } from '@nats-io/transport-node'
import { startNats, type Broker } from '../../helpers/brokers.ts'
import type { Teardown } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

/** Starts a NATS server with this content in the `server.conf` of its folder. */
export async function startConfigured (t: Teardown, configuration: string): Promise<Broker> {
  return startNats(t, ['--config', 'server.conf'], (folder) =>
    writeFile(`${folder}/server.conf`, configuration))
}

/** Resolves when the connection has reported a status this many times, or is closed. */
export async function untilStatus (
  connection: NatsConnection, wanted: 'error' | 'reconnecting', times: number
): Promise<void> {
  let count = 0
  for await (const { type } of connection.status()) {
    if (type === wanted && ++count === times) break
  }
  await turns()
}
