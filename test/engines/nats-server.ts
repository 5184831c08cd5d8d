import { writeFile } from 'node:fs/promises'
import { startNats, type Broker } from '../helpers/brokers.ts'
import type { Teardown } from '../helpers/server.ts'

/** Starts a NATS server with this content in the `server.conf` of its folder. */
export async function startConfigured (t: Teardown, configuration: string): Promise<Broker> {
  return startNats(t, ['--config', 'server.conf'], (folder) =>
    writeFile(`${folder}/server.conf`, configuration))
}
