import cors, { type FastifyCorsOptions } from '@fastify/cors'
import t, { type Test } from 'tap'
import { post, TYPE } from '../helpers/polling/server.ts'
import { echo, startServer, type TestServer } from '../helpers/server.ts'

const origin = 'https://other.example'
const polling = { websocketOptions: { longPolling: true }, websocketHandler: echo }

function startWithCors (t: Test, options: FastifyCorsOptions = {}): Promise<TestServer> {
  return startServer(t, async (app) => {
    await app.register(cors, options)
    app.get('/', polling)
    app.get('/versioned', { ...polling, constraints: { version: '1.0.0' } })
    app.get('/websocket', { websocketHandler: echo })
    app.post('/plain', async () => 'plain')
  }, { fastify: { trustProxy: '127.0.0.1' }, websock: { drain: { timeoutMs: 50 } } })
}

function preflight (url: string, names: string, method = 'POST'): Promise<Response> {
  return fetch(url, {
    method: 'OPTIONS',
    headers: {
      origin, 'access-control-request-method': method, 'access-control-request-headers': names
    }
  })
}

void t.test('rejects a preflight that asks for a header of a proxy', async (t) => {
  const { http } = await startWithCors(t)
  for (const names of [
    'x-forwarded-host', 'traceparent, X-Forwarded-For', 'x-forwarded-proto', 'x_forwarded_host',
    'forwarded', 'x-real-ip', 'true-client-ip', 'cf-connecting-ip', 'x-original-url', 'x-host',
    'x-forwarded', 'x-forwarded-port', 'x-forwarded-prefix', 'x-forwarded-user', 'x-forwarded-ssl',
    'x-forwarded-client-cert', 'x-forwarded-anything-2', 'forwarded-for', 'x-rewrite-url',
    'x-original-forwarded-for', 'x-original-host', 'x-original-proto', 'x-original-uri',
    'x-envoy-original-path', 'x-envoy-external-address', 'x-scheme', 'x-url-scheme',
    'x-http-host-override', 'client-ip', 'x-azure-clientip', 'cf-connecting-ipv6',
    'cloudfront-forwarded-proto', 'cloudfront-viewer-address', 'cf-visitor', 'front-end-https',
    'X_Real_IP', 'x-real-ip , traceparent', '*'
  ]) {
    const { status, headers } = await preflight(http('/'), names)
    t.strictSame([status, headers.get('access-control-allow-origin')], [403, null], names)
    t.equal(headers.get('cache-control'), 'no-store')
  }
  t.equal((await preflight(http('/'), 'x-forwarded-host', 'GET')).status, 403, 'any method')
  const versioned = await preflight(http('/versioned'), 'accept-version,x-forwarded-host')
  t.equal(versioned.status, 403, 'a route that the preflight itself does not match')
})

void t.test('rejects it if rewriteUrl finds the route by the method or by Accept', async (t) => {
  const { http } = await startServer(t, async (app) => {
    await app.register(cors)
    app.get('/chat', polling)
  }, {
    fastify: {
      rewriteUrl ({ method, headers, url = '/' }) {
        return url === '/' && method === 'POST' && headers.accept === TYPE ? '/chat' : url
      }
    }
  })
  t.equal((await preflight(http('/'), 'x-forwarded-host')).status, 403)
  t.equal((await preflight(http('/other'), 'x-forwarded-host')).status, 204)
})

void t.test('answers it if rewriteUrl needs a header that only the POST has', async (t) => {
  const { http } = await startServer(t, async (app) => {
    await app.register(cors)
    app.get('/chat', polling)
  }, {
    fastify: {
      rewriteUrl ({ method, headers, url = '/' }) {
        return method === 'POST' ? `/${(headers['x-action'] as string).toLowerCase()}` : url
      }
    }
  })
  t.equal((await preflight(http('/'), 'x-action')).status, 204)
  t.equal((await preflight(http('/'), 'x-action,x-forwarded-host')).status, 403)
})

void t.test('leaves other headers and other routes to the app', async (t) => {
  const { http } = await startWithCors(t, { maxAge: 600 })
  for (const [path, names] of [
    ['/', 'authorization,baggage,sentry-trace,traceparent,x-b3-traceid,x-datadog-origin'],
    ['/websocket', 'x-forwarded-host'],
    ['/plain', 'x-forwarded-host']
  ] as const) {
    const { status, headers } = await preflight(http(path), names)
    t.strictSame(
      [status, headers.get('access-control-allow-headers'), headers.get('access-control-max-age')],
      [204, names, '600']
    )
  }
})

void t.test('a browser cannot cache a permission that covers such a header', async (t) => {
  for (const allowedHeaders of ['*', 'traceparent, X-Forwarded-Host']) {
    const { http } = await startWithCors(t, { allowedHeaders, maxAge: 600 })
    const { status, headers } = await preflight(http('/'), 'traceparent')
    t.strictSame([status, headers.get('access-control-max-age')], [204, '0'], allowedHeaders)
  }
})

void t.test('the origin check uses the X-Forwarded-Host of a trusted proxy', async (t) => {
  const { http } = await startWithCors(t)
  const { status } = await post(http('/'), 'open ', { origin, 'x-forwarded-host': 'other.example' })
  t.equal(status, 200)
})
