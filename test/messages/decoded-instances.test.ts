import t from 'tap'
import { typed } from '../../src/index.ts'
import { ask, endAfter } from '../helpers/client.ts'
import { startUntyped, type Teardown, type TestServer } from '../helpers/server.ts'

/** Like a message of protobufjs, it inherits an enumerable reference to its schema. */
class Message {
  static schemaReads = 0
  readonly child: Message | undefined

  constructor (child: Message | undefined) {
    this.child = child
  }
}

Object.defineProperty(Message.prototype, '$type', {
  enumerable: true,
  get () {
    Message.schemaReads++
    return { fields: {} }
  }
})

function nest (depth: number): Message {
  return new Message(depth > 1 ? nest(depth - 1) : undefined)
}

/** Starts a route whose codec decodes a number as a message of that depth. */
function start (t: Teardown): Promise<TestServer> {
  const codec = { opcode: 'text', encode: String, decode: (text: string) => nest(+text) } as const
  return startUntyped(t, {
    websocketOptions: { codec, maxMessageDepth: 10 },
    schema: { websocket: { receive: typed() } },
    websocketHandler: { handleIn: (_message, _state, ws) => ws.push('accepted') }
  })
}

void t.test('the depth check ignores what a decoded message inherits', async (t) => {
  const server = await start(t)
  t.equal(await ask(t, server.url('/'), '10'), 'accepted')
  t.equal(Message.schemaReads, 0)
})

void t.test('the depth check follows the own properties of class instances', async (t) => {
  const server = await start(t)
  t.equal((await endAfter(t, server.url('/'), '11')).code, 1007)
})
