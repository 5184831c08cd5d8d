import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { startExample, startProgram, type ExampleServer } from '../helpers/example.ts'

const DIST = join(__dirname, '../../example/dist')

async function openSocket (t: Test, server: ExampleServer): Promise<Socket> {
  const socket = connect(server.port, '127.0.0.1')
  t.teardown(() => socket.destroy())
  await once(socket, 'connect')
  return socket
}

const programs = {
  'the example server': (t: Test) => startExample(t),
  'a node of two-nodes': (t: Test) => startProgram(t, ['node', 'two-nodes.js', '0'], DIST)
}

for (const [name, start] of Object.entries(programs)) {
  void t.test(`${name} closes an unused socket at a shutdown, and finishes a request`, {
    timeout: 120_000
  }, async (t) => {
    const server = await start(t)
    const unused = await openSocket(t, server)
    const busy = await openSocket(t, server)
    busy.write([
      'POST /missing HTTP/1.1',
      'Host: localhost',
      'Connection: close',
      'Content-Type: application/json',
      'Content-Length: 2',
      'Expect: 100-continue',
      '\r\n'
    ].join('\r\n'))
    // The server accepts sockets in order, so it has both when it asks for the body.
    await once(busy, 'readable')

    const exit = server.stop()
    t.equal(await text(unused), '')
    busy.write('{}')
    t.match(await text(busy), /^HTTP\/1.1 100 Continue\s+HTTP\/1.1 404 /)
    t.equal(await exit, 0)
  })
}

void t.test('an unused socket stays open during the drain', { timeout: 120_000 }, async (t) => {
  const server = await startExample(t)
  const unused = await openSocket(t, server)
  const client = new WebSocket(server.ws('/ws/echo'))
  t.teardown(() => client.terminate())
  await once(client, 'open')
  // The drain waits for this client's close frame until it times out.
  client.pause()

  const exit = server.stop()
  t.equal(await text(unused), '')
  await t.rejects(openSocket(t, server), { code: 'ECONNREFUSED' }, 'it has stopped listening')
  t.equal(await exit, 0)
})
