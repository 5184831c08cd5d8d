import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { FastifyPluginAsync } from 'fastify'

/** `npm run build:example` bundles web/ into this folder, next to the compiled server. */
const BUNDLE_FOLDER = join(__dirname, '..', 'public')

const FILES = [
  { url: '/inbox', name: 'index.html', type: 'text/html' },
  { url: '/inbox/main.js', name: 'main.js', type: 'text/javascript' },
  { url: '/inbox/style.css', name: 'style.css', type: 'text/css' }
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
