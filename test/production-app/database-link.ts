import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { PostgresServer } from '../helpers/brokers/postgres.ts'
import type { Teardown } from '../helpers/server.ts'

/** The engine sends this on each of its connections, before it uses them. */
const ENGINE_SETUP = "SET application_name = 'fastify-websock'"

interface Hold {
  readonly sql: string
  readonly onHeld: (release: () => void) => void
}

/** Starts a TCP proxy to PostgreSQL, which can fail for the engine and work for the app's pool. */
export async function startDatabaseLink (t: Teardown, postgres: PostgresServer) {
  const engineSockets = new Set<Socket>()
  let isBrokerDown = false
  let hold: Hold | undefined

  const server = createServer((node) => {
    const database = connect(postgres.port, '127.0.0.1')
    database.on('error', () => node.destroy())
    node.on('error', () => database.destroy())
    node.on('close', () => database.destroy())
    node.on('data', (chunk: Buffer) => {
      if (chunk.includes(ENGINE_SETUP)) {
        if (isBrokerDown) node.destroy()
        else engineSockets.add(node)
      } else if (hold !== undefined && chunk.includes(hold.sql)) {
        const { onHeld } = hold
        hold = undefined
        node.cork()
        database.once('data', () => onHeld(() => node.uncork()))
      }
    })
    node.pipe(database).pipe(node)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => { server.close() })

  return {
    url: postgres.url.replace(`:${postgres.port}`, `:${(server.address() as AddressInfo).port}`),
    cutBroker (): void {
      isBrokerDown = true
      for (const socket of engineSockets) socket.destroy()
    },
    restoreBroker (): void {
      isBrokerDown = false
    },
    /** Holds back the reply to the next query with this SQL. Resolves with what releases it. */
    holdReply (sql: string): Promise<() => void> {
      return new Promise((resolve) => { hold = { sql, onHeld: resolve } })
    }
  }
}
