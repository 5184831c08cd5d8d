// An ordinary app that runs on Bun or Deno, with the packed package. It prints its port, and shuts
// down gracefully on SIGTERM. The first argument is a folder for the history.
import { AsyncLocalStorage } from 'node:async_hooks'
import process from 'node:process'
import Fastify from 'fastify'
import websock, { createProcedure, topic } from 'fastify-websock'
import { localEngine } from 'fastify-websock/local'
import { Type } from 'typebox'

const Database = 'Bun' in globalThis
  ? (await import('bun:sqlite')).Database
  : (await import('node:sqlite')).DatabaseSync

const app = Fastify()
await app.register(websock, { engine: localEngine(process.argv[2], { Database }) })

const echo = { handleIn: (frame, _state, ws) => ws.push(frame) }
app.get('/echo', { websocketHandler: echo })
app.get('/compressed', { websocketOptions: { compress: true }, websocketHandler: echo })

const currentUser = new AsyncLocalStorage()
app.get('/private', {
  onRequest (request, reply, done) {
    if (request.headers.authorization === undefined) {
      reply.code(401).send({ message: 'no token' })
      return
    }
    reply.header('set-cookie', 'seen=1')
    currentUser.run(request.headers.authorization, done)
  },
  websocketHandler: {
    init (_args, ws) { ws.postAfter('greet', 1) },
    handleInfo: (_info, _state, ws) => ws.push(`hello ${currentUser.getStore()}`)
  }
})

const room = topic('room', { keep: { messages: 100, ms: 60_000 } })
const say = createProcedure().mutation({
  input: Type.String({ maxLength: 10 }),
  output: Type.String(),
  handler: (text, call) => call.append(room, { event: 'said', text }, { id: call.ref })
})
app.get('/room', {
  schema: {
    querystring: Type.Object({ since: Type.Optional(Type.String()) }),
    websocket: {
      send: Type.Union([
        Type.Object({ event: Type.Literal('joined'), recovered: Type.Boolean() }),
        Type.Object({ event: Type.Literal('said'), text: Type.String() })
      ])
    }
  },
  websocketHandler: {
    async init ({ query }, ws) {
      const { recovered } = await ws.follow(room, query.since)
      return ws.push({ event: 'joined', recovered })
    },
    procedures: { say }
  }
})

// Stops reading until POST /resume, then answers each message with the number received so far.
let paused
app.get('/paused', {
  websocketHandler: {
    init ({ request }, ws) {
      paused = { ws, socket: request.raw.socket }
      ws.pause()
      return ws.ok(0)
    },
    handleIn: (_frame, count, ws) => ws.push(`${count + 1}`, count + 1)
  }
})
app.get('/bytes-read', async () => paused.socket.bytesRead)
app.post('/resume', async () => {
  paused.ws.resume()
  return true
})

// Sends numbered 64 KiB blocks from one reused buffer, as fast as the client reads them.
app.get('/download', {
  websocketHandler: {
    init (_args, ws) {
      ws.run(async () => {
        const block = new Uint8Array(65_536)
        for (let number = 0; number < 256; number++) {
          ws.send(block.fill(number))
          await ws.drained()
        }
        ws.close()
      })
    }
  }
})

// Sends without regard for backpressure, until the connection is closed.
const slowReaderClosed = Promise.withResolvers()
app.get('/flood', {
  websocketHandler: {
    init (_args, ws) { ws.postInterval('tick', 1) },
    handleInfo (_info, _state, ws) { ws.send(new Uint8Array(262_144)) },
    terminate: (reason) => slowReaderClosed.resolve(reason.code)
  }
})
app.get('/flood-close-code', () => slowReaderClosed.promise)

await app.listen({ host: '127.0.0.1', port: 0 })
await app.websock.engineReady()
process.once('SIGTERM', async () => {
  await app.close()
  process.exit(0)
})
console.log(app.server.address().port)
