import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { dehydrate, QueryClient } from '@tanstack/react-query'
import Fastify from 'fastify'
import t from 'tap'
import { connect, createApi, queryOf } from '../../../src/client/index.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import type { Teardown } from '../../helpers/server.ts'

const { createCaller, default: websock } = loadBuilt('fastify-websock')
const PNG = { 'content-type': 'image/png' }

async function authenticate ({ headers }: any): Promise<string> {
  const user = headers['x-user']
  if (user === 'crash') throw new Error('the password is hunter2')
  if (user === 'nobody') throw Object.assign(new Error('Log in'), { statusCode: 401 })
  return user
}

for (const library of ['zod', 'typebox']) {
  const { books, procedures } = loadExample(`recipes/rest-${library}`)

  async function start (t: Teardown) {
    const logs: any[] = []
    const stream = { write: (line: string) => logs.push(JSON.parse(line)) }
    const app = Fastify({ logger: { level: 'error', stream }, forceCloseConnections: true })
    t.teardown(() => app.close())
    await app.register(websock)
    // Not encapsulated, so that the tests can create a caller with the same compilers.
    await books(app, { authenticate })
    await app.ready()
    const send = (method: any, url: string, payload?: any, headers = {}) =>
      app.inject({ method, url, payload, headers: { 'x-user': 'ann', ...headers } })
    const create = async (title: string) => (await send('POST', '/books', { title })).json()
    return { app, logs, send, create }
  }

  void t.test(`${library}: creates with 201, and lists with a query string`, async (t) => {
    const { send, create } = await start(t)
    const created = await send('POST', '/books', { title: 'First' })
    const book = created.json()
    t.strictSame([created.statusCode, Object.keys(book)], [201, ['id', 'title']])
    t.strictSame((await send('GET', String(created.headers.location))).json(), book)
    for (let n = 0; n < 10; n++) await create(`Volume ${n}`)
    t.strictSame((await send('GET', '/books?limit=1')).json(), [book])
    t.equal((await send('GET', '/books')).json().length, 10)
  })

  void t.test(`${library}: an error has its data or its issues`, async (t) => {
    const { send, create } = await start(t)
    const { id } = await create('Twice')
    const taken = { statusCode: 409, code: 'TAKEN', message: 'TAKEN', data: { id } }
    t.strictSame(await create('Twice'), taken)
    for (const body of [{}, { title: '' }]) {
      const { statusCode, issues } = (await send('POST', '/books', body)).json()
      t.strictSame([statusCode, issues.map(({ path }: any) => path)], [400, [['title']]])
    }
    const missing = { statusCode: 404, code: 'NOT_FOUND', message: 'No such book' }
    t.strictSame((await send('GET', '/books/none')).json(), missing)
    t.equal((await send('GET', '/books', undefined, { 'x-user': 'nobody' })).statusCode, 401)
  })

  void t.test(`${library}: the message of a 500 is only in the log`, async (t) => {
    const { send, logs } = await start(t)
    const response = await send('GET', '/books', undefined, { 'x-user': 'crash' })
    t.strictSame([response.statusCode, response.json()], [500, { statusCode: 500 }])
    t.strictSame(logs.map(({ err }) => err.message), ['the password is hunter2'])
  })

  void t.test(`${library}: stores an upload within its limits, and serves it`, async (t) => {
    const { send, create } = await start(t)
    const url = `/books/${(await create('Illustrated')).id}/cover`
    const statusOf = async (...args: Parameters<typeof send>) => (await send(...args)).statusCode
    t.equal(await statusOf('GET', url), 404)
    t.equal(await statusOf('PUT', url, Buffer.alloc(2 * 1024 * 1024 + 1), PNG), 413)
    t.equal(await statusOf('PUT', url), 400)
    for (const type of ['text/plain', 'multipart/form-data', 'application/x-www-form-urlencoded']) {
      t.equal(await statusOf('PUT', url, 'a=b', { 'content-type': type }), 415, type)
    }
    const image = Buffer.from([0x89, 0x50, 0xff, 0])
    t.equal(await statusOf('PUT', url, image, PNG), 204)
    const { rawPayload, headers } = await send('GET', url, undefined, { 'x-user': 'bob' })
    t.strictSame(rawPayload, image)
    t.has(headers, { ...PNG, 'x-content-type-options': 'nosniff' })
    t.equal(await statusOf('GET', url, undefined, { 'x-user': 'nobody' }), 401)
  })

  void t.test(`${library}: rejects the upload of another user before its body`, async (t) => {
    const { app, create } = await start(t)
    const address = await app.listen({ host: '127.0.0.1', port: 0 })
    const upload = httpRequest(`${address}/books/${(await create('Mine')).id}/cover`, {
      method: 'PUT',
      headers: { ...PNG, 'x-user': 'bob', 'content-length': 1000 }
    })
    upload.flushHeaders()
    const [response] = await once(upload, 'response')
    t.equal(response.statusCode, 403)
    response.destroy()
  })

  void t.test(`${library}: the OpenAPI document has the routes and their schemas`, async (t) => {
    const { paths } = (await (await start(t)).send('GET', '/openapi.json')).json()
    t.strictSame(Object.keys(paths), ['/books', '/books/{id}', '/books/{id}/cover'])
    t.has(paths['/books'].get.parameters, [{ in: 'query', name: 'limit' }])
    const { schema } = paths['/books'].post.responses[201].content['application/json']
    t.strictSame(Object.keys(schema.properties), ['id', 'title'])
  })

  void t.test(`${library}: a prefetched query is cached under the client's key`, async (t) => {
    const { app, create } = await start(t)
    const book = await create('Prefetched')
    const caller = createCaller(procedures, { server: app, state: { user: 'ann' } })
    const queryClient = new QueryClient()
    await queryClient.prefetchQuery(queryOf(caller.get, { id: book.id }))

    const client = connect<any>('/ws', { signal: AbortSignal.abort() })
    const { queryKey } = queryOf((createApi(client) as any).get, { id: book.id })
    t.has(dehydrate(queryClient).queries, [{ queryKey, state: { data: book } }])
    queryClient.clear()
  })
}
