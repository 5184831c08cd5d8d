import t from 'tap'
import { createHook } from 'node:async_hooks'
import { randomBytes } from 'node:crypto'
import { encode, decode } from '@msgpack/msgpack'
import { Type } from '@fastify/type-provider-typebox'
import { type BinaryCodec } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startServer, type Teardown, type TestServer } from '../helpers/server.ts'

const Chat = Type.Object({ text: Type.String() })

async function join (t: Teardown, server: TestServer, path: string) {
  const client = await connect(t, server.url(path))
  await client.next()
  return client
}

void t.test('broadcasts and pushes from one tick arrive in call order', async (t) => {
  const server = await startServer(t, (app) => {
    const { websock } = app
    app.get('/', {
      websocketHandler: {
        init: (_args, ws) => { ws.subscribe('order'); return ws.push('ready') },
        handleIn: (_message, _state, ws) => {
          for (const message of shared) websock.broadcast('order', message)
          return ws.push(['own 0', 'own 1'])
        },
        handleInfo: (info, _state, ws) => {
          websock.broadcast('order', `shared ${String(info)}`)
          return ws.push(`own ${String(info)}`)
        }
      }
    })
  })
  const shared = Array.from({ length: 8 }, (_, n) => `shared ${n}`)
  const clients = [
    await join(t, server, '/'), await join(t, server, '/'), await join(t, server, '/')
  ]
  clients[0]?.send('go')
  for (const [i, client] of clients.entries()) {
    for (const wanted of [...shared, ...i === 0 ? ['own 0', 'own 1'] : []]) {
      t.equal(await client.next(), wanted)
    }
  }
  server.app.websock.publish('order', 'x')
  const received = await Promise.all(clients.map(async (client) => [
    await client.next(), await client.next(), await client.next(), await client.next()
  ]))
  // Each handler broadcasts, then pushes. Each client gets three broadcasts, and its own message
  // after the broadcast of its own handler.
  t.strictSame(received, [
    ['shared x', 'own x', 'shared x', 'shared x'],
    ['shared x', 'shared x', 'own x', 'shared x'],
    ['shared x', 'shared x', 'shared x', 'own x']
  ])
})

void t.test('a broadcast is serialized once for each route, by schema and codec', async (t) => {
  let encoded = 0
  const codec: BinaryCodec = {
    opcode: 'binary',
    decode: (data) => decode(data),
    encode: (message) => {
      encoded++
      return encode(message)
    }
  }
  const server = await startServer(t, (app) => {
    for (const [path, websocketOptions] of [
      ['/json', {}],
      ['/compressed', { compress: true }],
      ['/binary', { codec }]
    ] as const) {
      app.get(path, {
        schema: { websocket: { send: Chat } },
        websocketOptions,
        websocketHandler: {
          init: (_args, ws) => {
            ws.subscribe('all')
            return ws.push({ text: 'ready' })
          }
        }
      })
    }
  })
  const paths = ['/json', '/json', '/compressed', '/compressed', '/binary', '/binary']
  const clients = await Promise.all(paths.map((path) => join(t, server, path)))
  encoded = 0
  const texts = ['short', 'x'.repeat(125), 'é'.repeat(100), 'long '.repeat(20_000)]
  for (const text of texts) server.app.websock.broadcast('all', { text, secret: 'stripped' })
  for (const [i, client] of clients.entries()) {
    for (const text of texts) {
      const data = await client.next()
      const message: unknown = typeof data === 'string' ? JSON.parse(data) : decode(data)
      t.strictSame(message, { text }, String(paths[i]))
    }
  }
  t.equal(encoded, texts.length)
})

void t.test('a broadcast to compressed connections is deflated once, and in order', async (t) => {
  const server = await startServer(t, (app) => app.get('/', {
    websocketOptions: { compress: true },
    websocketHandler: {
      init: (_args, ws) => {
        ws.subscribe('all')
        return ws.push('ready')
      },
      handleIn: (_message, _state, ws) => {
        // The broadcast comes while the large message is being sent.
        process.nextTick(() => app.websock.broadcast('all', 'behind '.repeat(1000)))
        return ws.push('first '.repeat(50_000))
      }
    }
  }))
  const clients = await Promise.all(Array.from({ length: 20 }, () => join(t, server, '/')))
  for (const { socket } of clients) t.equal(socket.extensions, 'permessage-deflate')
  let deflaters = 0
  const hook = createHook({
    init: (_id, type) => {
      if (type === 'ZLIB') deflaters++
    }
  })
  t.teardown(() => hook.disable())
  const texts = [
    'small', 'large '.repeat(10_000), randomBytes(3000).toString('base64'), 'x'.repeat(1024),
    'x'.repeat(1023)
  ]
  hook.enable()
  for (const text of texts) server.app.websock.broadcast('all', text)
  hook.disable()
  t.equal(deflaters, 3, 'one for each of the 3 texts of at least 1 KiB, for 20 clients')
  for (const client of clients) for (const text of texts) t.equal(await client.next(), text)

  const [writer, ...others] = clients as [(typeof clients)[0], ...typeof clients]
  t.match(await writer.ask('go'), /^first /)
  for (const client of [writer, ...others]) t.match(await client.next(), /^behind /)
})

void t.test('rejects an invalid topic name', async (t) => {
  const { app: { websock } } = await startServer(t, () => {})
  for (const topic of ['', 'x'.repeat(1025), 5, undefined, null, {}]) {
    t.throws(() => websock.publish(topic as never, 1), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
    t.throws(() => websock.broadcast(topic as never, '1'), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
  }
  websock.broadcast('x'.repeat(1024), 'fits')
})
