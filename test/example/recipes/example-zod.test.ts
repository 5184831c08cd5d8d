import type { FastifyPluginAsync } from 'fastify'
import t from 'tap'
import { loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'

const { echoWithZod } = loadExample('recipes/zod') as {
  echoWithZod: FastifyPluginAsync
}

async function connectToEcho (t: Teardown) {
  const server = await startServer(t, (app) => app.register(echoWithZod))
  return connect(t, server.url('/ws/zod'))
}

void t.test('applies the transforms of a zod schema', async (t) => {
  const client = await connectToEcho(t)
  const echoed = await client.askJson({ event: 'say', text: ' hello ' })
  t.strictSame(echoed, { event: 'said', text: 'hello' })
})

void t.test('closes with 1008 for a message that fails the zod schema', async (t) => {
  const client = await connectToEcho(t)
  client.send({ event: 'say', text: ' ' })
  t.equal((await client.closed).code, 1008)
})
