import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { FastifyPluginAsync } from 'fastify'

/** `npm run build:example` bundles web/ into this folder, next to the compiled server. */
const BUNDLE_FOLDER = join(__dirname, '..', 'public')

const FILES = [
  { url: '/kanban', name: 'index.html', type: 'text/html' },
  { url: '/kanban/main.js', name: 'main.js', type: 'text/javascript' },
  { url: '/kanban/style.css', name: 'style.css', type: 'text/css' }
]

/** Serves the React app. */
export const pageRoutes: FastifyPluginAsync = async (app) => {
  for (const { url, name, type } of FILES) {
    app.get(url, async (_request, reply) => {
      const content = await readFile(join(BUNDLE_FOLDER, name))
      return reply
        .header('content-security-policy', "default-src 'self'")
        .header('x-content-type-options', 'nosniff')
        .type(`${type}; charset=utf-8`)
        .send(content)
    })
  }
}

/** Takes the place of the app where several processes would each have boards of their own. */
export const singleProcessNotice: FastifyPluginAsync = async (app) => {
  app.get('/kanban', (_request, reply) => {
    return reply.code(503).send(
      'The kanban board keeps its data in the memory of one process. ' +
      'Start the server without WORKERS to use it.'
    )
  })
}
