import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { FastifyPluginAsync } from 'fastify'

const KANBAN = join(import.meta.dirname, '..')
const STYLES = ['base', 'layout', 'board', 'dialog'].map((name) => `styles/${name}.css`)

const FILES = [
  { url: '/kanban', path: 'web/index.html', type: 'text/html' },
  // `npm run build` bundles web/main.tsx into this file.
  { url: '/kanban/main.js', path: 'dist/main.js', type: 'text/javascript' },
  ...['style.css', ...STYLES]
    .map((name) => ({ url: `/kanban/${name}`, path: `web/${name}`, type: 'text/css' }))
]

/** Serves the React app. */
export const pageRoutes: FastifyPluginAsync = async (app) => {
  for (const { url, path, type } of FILES) {
    app.get(url, async (_request, reply) => {
      const content = await readFile(join(KANBAN, path))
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
