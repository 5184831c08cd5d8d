import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { startExample, startProgram } from '../helpers/example.ts'
import { openUnusedSocket } from '../helpers/tcp.ts'

const EXAMPLE = join(import.meta.dirname, '../../example')

const programs = {
  'the example server': (t: Test) => startExample(t),
  'a node of two-nodes': (t: Test) => startProgram(t, ['node', 'two-nodes.ts', '0'], EXAMPLE)
}

for (const [name, start] of Object.entries(programs)) {
  void t.test(`${name} closes its clients and an unused socket, and exits`, {
    timeout: 120_000
  }, async (t) => {
    const server = await start(t)
    const unused = await openUnusedSocket(t, server.port)
    // The server accepts sockets in order, so it has both after this upgrade.
    const client = await connect(t, server.ws('/ws/rooms?nick=ann'))

    const exit = server.stop()
    t.equal((await client.closed).code, 1012)
    t.equal(await text(unused), '')
    t.equal(await exit, 0)
  })
}
