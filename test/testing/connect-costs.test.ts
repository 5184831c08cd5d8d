import type { Socket } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import websock from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { createFolder } from '../helpers/brokers.ts'
import { skipOnWindows } from '../helpers/browser.ts'
import { buildApp } from '../helpers/server.ts'

const PATIENT = { timeoutMs: 20_000 }

for (const transport of ['TCP', 'a Unix socket']) {
  const skip = transport !== 'TCP' && skipOnWindows('A Unix socket')
  void t.test(`over ${transport}, connect inspects no earlier socket`, { skip }, async (t) => {
    const path = join(createFolder(t), 'app.sock')
    const { app } = buildApp(t)
    const sockets: Socket[] = []
    app.server.on('connection', (socket) => sockets.push(socket))
    await app.register(websock)
    app.get('/', { websocketHandler: { handleIn () { throw new Error('a bug') } } })
    await app.listen(transport === 'TCP' ? { host: '127.0.0.1', port: 0 } : { path })
    for (let i = 0; i < 20; i++) await connect(app, '/', PATIENT)

    let reads = 0
    for (const socket of sockets) {
      const { remotePort } = socket
      Object.defineProperty(socket, 'remotePort', {
        get () {
          reads++
          return remotePort
        }
      })
    }
    const client = await connect(app, '/', PATIENT)
    t.equal(reads, 0)

    client.send('throw')
    const failure: any = await client.next().catch((failure) => failure)
    t.equal(failure.cause.message, 'a bug')
  })
}
