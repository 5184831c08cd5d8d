import type { FastifyReply, FastifyRequest } from 'fastify'

/** A path that ends with a slash. No segment is empty, because `//host` would name another site. */
const TRAILING_SLASH = /^(?<path>(?:\/[\w.-]+)+)\/+(?<query>\?.*)?$/

const PAGE = `<title>Page not found – fastify-websock</title>
<main>
<h1>Page not found</h1>
<p>Go to the <a href="/">demos</a> or to the <a href="/read/docs/index">manual</a>.</p>
</main>`

/**
 * Returns a handler for unknown URLs. It removes a trailing slash with a redirect, and responds to
 * a browser with a page. `layout` is the start of that page's document.
 *
 * The router's `ignoreTrailingSlash` would keep the slash, which breaks relative links.
 */
export function buildNotFoundHandler (layout: string) {
  return ({ method, url, headers }: FastifyRequest, reply: FastifyReply): FastifyReply => {
    const { path, query = '' } = TRAILING_SLASH.exec(url)?.groups ?? {}
    const isPageRequest = (method === 'GET' || method === 'HEAD') && headers.upgrade === undefined
    if (isPageRequest && path !== undefined) {
      return reply.redirect(path + query)
    }
    reply.code(404)
    if (headers.accept?.includes('text/html')) {
      return reply.type('text/html; charset=utf-8').send(layout + PAGE)
    }
    const message = `Route ${method}:${url} not found`
    return reply.send({ message, error: 'Not Found', statusCode: 404 })
  }
}
