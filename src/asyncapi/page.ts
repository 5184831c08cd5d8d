import { hash } from 'node:crypto'
import { extname } from 'node:path'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { readPageFiles } from './page-files.ts'
import type { AsyncApiDocument } from './types.ts'

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml'
}

/** Serves the page at a prefix, its files below it, and the document at `json` and `yaml`. */
export async function servePage (instance: FastifyInstance, prefix: string): Promise<void> {
  await instance.register(async (app) => {
    const serve = (path: string, type: string, read: (url: string) => string): void => {
      app.get(path, { schema: { hide: true } }, (request, reply) => {
        reply.header('content-security-policy', contentSecurityPolicy(instance.asyncapi()))
        send(request, reply, type, read(request.url))
      })
    }
    for (const [name, text] of readPageFiles()) {
      const type = CONTENT_TYPES[extname(name)] ?? 'text/plain; charset=utf-8'
      if (name !== 'index.html') serve(`/${name}`, type, () => text)
      else {
        serve('/', type, (url) => text
          .replaceAll('{{base}}', escapeAttribute(baseOf(url)))
          .replaceAll('{{prefix}}', escapeAttribute(app.prefix)))
      }
    }
    serve('/json', 'application/json; charset=utf-8', () => JSON.stringify(instance.asyncapi()))
    serve('/yaml', 'application/yaml; charset=utf-8', () => instance.asyncapi({ yaml: true }))
  }, { prefix: prefix.replace(/\/+$/, '') })
}

/**
 * Returns the base URL of the page's files, for a request with or without a trailing slash. It is
 * relative because a proxy may serve the app under another path.
 */
function baseOf (url: string): string {
  const [path = ''] = url.split(/[?#]/)
  return path.endsWith('/') ? './' : `./${path.split('/').at(-1) as string}/`
}

function escapeAttribute (text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('"', '&quot;').replaceAll('<', '&lt;')
}

/** Sends a body with an ETag. Browsers revalidate on every load, and get 304 if it is unchanged. */
function send (request: FastifyRequest, reply: FastifyReply, type: string, body: string): void {
  const etag = `"${hash('sha256', body, 'base64url').slice(0, 27)}"`
  reply
    .header('etag', etag)
    .header('cache-control', 'no-cache')
    .header('x-content-type-options', 'nosniff')
  const cachedTags = (request.headers['if-none-match'] ?? '')
    .split(/\s*,\s*/)
    .map((tag) => tag.replace(/^W\//, ''))
  if (cachedTags.includes(etag) || cachedTags.includes('*')) reply.code(304).send()
  else reply.type(type).send(body)
}

/**
 * Allows only the page's own scripts and styles, and connections only to this app and to the
 * document's servers. A host with unusual characters is skipped: it could inject a directive.
 */
function contentSecurityPolicy ({ servers = {} }: AsyncApiDocument): string {
  const hosts = Object.values(servers)
    .filter(({ host, protocol }) => /^[\w.-]+(?::\d+)?$/.test(host) && /^wss?$/.test(protocol))
    .map(({ host, protocol }) => `${protocol}://${host}`)
  return [
    "default-src 'none'", "script-src 'self'", "style-src 'self'", "img-src 'self'",
    ["connect-src 'self'", ...new Set(hosts)].join(' '),
    "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'"
  ].join('; ')
}
