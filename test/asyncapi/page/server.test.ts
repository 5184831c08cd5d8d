import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { readPageFiles } from '../../../src/asyncapi/page-files.ts'
import websock from '../../../src/index.ts'
import { buildApp, type App } from '../../helpers/server.ts'
import { describe } from '../documents.ts'

async function fetchPage (app: App, url: string) {
  const { statusCode: status, body: html } = await app.inject(url)
  const files = [...html.matchAll(/(?:src|href)="(\.[^"]+)"/g)].map(([, path]) =>
    new URL(String(path), `http://host${url}`).pathname)
  return { status, html, files }
}

void t.test('serves the page and its files under any prefix', async (t) => {
  for (const [routePrefix, parent, urls] of [
    ['/docs', '', ['/docs', '/docs/', '/docs?a=/', '/docs/?a']],
    ['/a/docs/', '/v1', ['/v1/a/docs', '/v1/a/docs/']],
    ['/', '/root', ['/root/', '/root']],
    ['/', '', ['/']],
    ['/docs', '/:tenant', ['/a/docs', '/a%22%3Cb/docs/']],
    ['/', '/:tenant', ['/a%22%3E']]
  ] as const) {
    const { app } = buildApp(t)
    await app.register(websock)
    await app.register(
      async (child) => { await child.register(asyncapi, { routePrefix }) }, { prefix: parent }
    )
    await app.ready()
    for (const url of urls) {
      const { status, html, files } = await fetchPage(app, url)
      t.equal(status, 200, url)
      t.notMatch(html, '{{', 'no placeholder is left')
      t.equal(files.length, 5, url)
      for (const file of files) t.equal((await app.inject(file)).statusCode, 200, `${url} ${file}`)
    }
  }
})

const CONTENT_TYPES: Record<string, string> = {
  '': 'text/html; charset=utf-8',
  'style.css': 'text/css; charset=utf-8',
  'main.mjs': 'text/javascript; charset=utf-8',
  'icon.svg': 'image/svg+xml',
  json: 'application/json; charset=utf-8',
  yaml: 'application/yaml; charset=utf-8'
}

function serveDocs (t: Test) {
  return describe(t, (app) => app.get('/ws', { websocketHandler: {} }), { routePrefix: '/docs' })
}

void t.test('serves each file with its content type', async (t) => {
  const { app } = await serveDocs(t)
  for (const [name, type] of Object.entries(CONTENT_TYPES)) {
    const { statusCode, headers } = await app.inject(`/docs/${name}`)
    t.strictSame([statusCode, headers['content-type']], [200, type], name)
    t.match(headers, { 'cache-control': 'no-cache', 'x-content-type-options': 'nosniff' })
  }
})

void t.test('responds with 304 to a matching ETag', async (t) => {
  const { app } = await serveDocs(t)
  for (const name of Object.keys(CONTENT_TYPES)) {
    const url = `/docs/${name}`
    const { headers: { etag } } = await app.inject(url)
    const revalidate = (tags: string) => app.inject({ url, headers: { 'if-none-match': tags } })
    const unchanged = await revalidate(`"other", W/${String(etag)}`)
    t.strictSame([unchanged.statusCode, unchanged.body], [304, ''], name)
    t.equal((await revalidate('"other"')).statusCode, 200)
  }
})

void t.test('serves the document as JSON and YAML, without the routes of the page', async (t) => {
  const { app, document } = await serveDocs(t)
  t.strictSame((await app.inject('/docs/json')).json(), document)
  t.equal((await app.inject('/docs/yaml')).body, app.asyncapi({ yaml: true }))
  t.strictSame(Object.keys(document.channels), ['ws'])
})

void t.test('serves no other files', async (t) => {
  const { app } = await serveDocs(t)
  t.equal((await app.inject('/docs/../package.json')).statusCode, 404)
})

void t.test('the Content-Security-Policy allows only the page and its servers', async (t) => {
  const { app } = await describe(t, () => {}, {
    routePrefix: '/docs',
    servers: {
      a: { host: 'a.example.com:8080', protocol: 'wss' },
      b: { host: "b.example.com; script-src 'unsafe-inline'", protocol: 'ws' },
      c: { host: '{region}.example.com', protocol: 'wss' }
    }
  })
  const { headers, body } = await app.inject('/docs')
  t.equal(
    headers['content-security-policy'],
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
      "connect-src 'self' wss://a.example.com:8080; base-uri 'none'; form-action 'none'; " +
      "frame-ancestors 'none'"
  )
  t.notMatch(body, /<style|<script(?! type="module" src=)| style=| on\w+=/i, 'nothing is inline')
})

void t.test('the page is smaller than 30 kB when gzipped', async (t) => {
  const files = [...readPageFiles().values()]
  t.ok(files.reduce((sum, file) => sum + gzipSync(file).length, 0) < 30_000)
})

void t.test('the page uses no API that parses markup, and no other host', async (t) => {
  const files = [...readPageFiles().values()]
  for (const file of files) {
    t.notMatch(file, /innerHTML|outerHTML|insertAdjacentHTML|document\.write/)
    t.notMatch(file, /eval\(|new Function|DOMParser|createContextualFragment/)
    t.notMatch(file, /https?:\/\/(?!example|www\.w3\.org)/)
  }
})

const PAGE = { 'icon.svg': 'icon', 'index.html': 'page', 'main.mjs': 'code', 'style.css': 'style' }
const STRAY = { '.DS_Store': '', '._main.mjs': '', 'Thumbs.db': '', 'main.mjs~': '' }

const SOURCE =
  readFileSync(join(import.meta.dirname, '../../../src/asyncapi/page-files.ts'), 'utf8')

// The build embeds what this function returns.
void t.test('the page omits what file managers and editors leave in its folder', async (t) => {
  const folder = t.testdir({ 'page-files.ts': SOURCE, page: { ...PAGE, ...STRAY } })
  const { readPageFiles } = await import(pathToFileURL(join(folder, 'page-files.ts')).href)
  t.strictSame(Object.fromEntries(readPageFiles()), PAGE)
})
