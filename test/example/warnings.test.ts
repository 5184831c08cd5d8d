import type { FastifyPluginAsync } from 'fastify'
import t from 'tap'
import { loadExample } from '../helpers/built.ts'
import { startPlugin } from '../helpers/example/plugins.ts'
import { startServer } from '../helpers/server.ts'

const secret = 'a secret of more than 32 characters'
const db = { query: async () => ({ rows: [] }) }

/** The plugins with WebSocket routes, and the options that they need before the first client. */
const PLUGINS: Record<string, object> = {
  'answer/answer': {},
  'chat/chat': {},
  'chat/rooms': { hasHistory: true },
  'connection-timer/connection-timer': {},
  echo: {},
  'gossip/gossip': { games: [] },
  'kanban/server/kanban': { secret },
  'protocols/json-rpc': {},
  'protocols/mqtt': {},
  'protocols/ocpp': {},
  'recipes/auction': { db },
  'recipes/auth': { secret },
  'recipes/away': {},
  'recipes/device-gateway': {},
  'recipes/end-room': {},
  'recipes/game-room': {},
  'recipes/large-room': {},
  'recipes/message-history': {},
  'recipes/push-from-http': {},
  'recipes/resumable-response': {},
  'recipes/takeover': {},
  'recipes/takeover-postgres': { db },
  stream: {}
}

for (const [file, options] of Object.entries(PLUGINS)) {
  void t.test(`example/${file}.ts starts without a warning`, async (t) => {
    const { logs } = await startPlugin(t, file, { options })
    t.strictSame(logs, [])
  })
}

void t.test('example/recipes/zod.ts starts without a warning', async (t) => {
  const { echoWithZod } = loadExample('recipes/zod') as {
    echoWithZod: FastifyPluginAsync
  }
  const { logs } = await startServer(t, (app) => app.register(echoWithZod))
  t.strictSame(logs, [])
})
