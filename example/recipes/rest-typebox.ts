import { randomUUID } from 'node:crypto'
import swagger from '@fastify/swagger'
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { createCaller, createProcedure, type Caller } from 'fastify-websock'
import { Type, type Static } from 'typebox'
import { handleError, mapError, NotFound } from './rest-errors.ts'
import { covers } from './rest-files.ts'

const Book = Type.Object({
  id: Type.String(),
  title: Type.String({ minLength: 1, maxLength: 200 })
})
const ById = Type.Pick(Book, ['id'])
const NewBook = Type.Pick(Book, ['title'])
const Page = Type.Object({ limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })) })

const stored = new Map<string, Static<typeof Book> & { owner: string }>()

const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()
const onBook = procedure.use(({ id }: { id: string }) => {
  const book = stored.get(id)
  if (book === undefined) {
    throw new NotFound('No such book')
  }
  return { book }
})

export const procedures = {
  list: procedure.query({
    input: Page,
    output: Type.Array(Book),
    // A `default` in the schema would apply to the query string, but not to a call.
    handler: ({ limit = 10 }) => [...stored.values()].slice(0, limit)
  }),
  get: onBook.query({ input: ById, output: Book, handler: (_input, { context }) => context.book }),
  create: procedure.mutation({
    input: NewBook,
    output: Book,
    errors: { TAKEN: ById },
    handler ({ title }, { state, error }) {
      const existing = [...stored.values()].find((book) => book.title === title)
      if (existing !== undefined) {
        throw error('TAKEN', existing, { statusCode: 409 })
      }
      const book = { id: randomUUID(), title, owner: state.user }
      stored.set(book.id, book)
      return book
    }
  }),
  checkOwner: onBook.query({
    input: ById,
    handler (_input, { context, state }) {
      if (context.book.owner !== state.user) {
        throw Object.assign(new Error('This is not your book'), { statusCode: 403 })
      }
    }
  })
}

interface BooksOptions {
  /** Returns the user of a request, or throws an error with the status 401. */
  readonly authenticate: (request: FastifyRequest) => Promise<string>
}

export async function books (app: FastifyInstance, { authenticate }: BooksOptions): Promise<void> {
  checkCompilers(app)
  app.setErrorHandler(handleError)
  await app.register(swagger, { openapi: {} })
  const routes = app.withTypeProvider<TypeBoxTypeProvider>()

  async function callerOf (request: FastifyRequest): Promise<Caller<typeof procedures>> {
    const state = { user: await authenticate(request) }
    return createCaller(procedures, { server: app, log: request.log, state, mapError })
  }

  routes.get('/books', {
    schema: { querystring: Page, response: { 200: Type.Array(Book) } }
  }, async (request) => {
    const caller = await callerOf(request)
    return caller.list(request.query)
  })

  routes.post('/books', {
    schema: { body: NewBook, response: { 201: Book } }
  }, async (request, reply) => {
    const caller = await callerOf(request)
    const book = await caller.create(request.body)
    return reply.code(201).header('location', `/books/${book.id}`).send(book)
  })

  routes.get('/books/:id', {
    schema: { params: ById, response: { 200: Book } }
  }, async (request) => {
    const caller = await callerOf(request)
    return caller.get(request.params)
  })

  await app.register(covers, {
    checkRead: async (request) => (await callerOf(request)).get(request.params),
    checkWrite: async (request) => (await callerOf(request)).checkOwner(request.params)
  })

  routes.get('/openapi.json', { schema: { hide: true } }, () => app.swagger())
}

/** zod's compilers accept a JSON Schema, and then fail each request, so try them at startup. */
function checkCompilers (app: FastifyInstance): void {
  const route = { schema: Type.Object({}), method: 'POST', url: '/books' }
  try {
    const { error } = Object(app.validatorCompiler?.({ ...route, httpPart: 'body' })({}))
    if (error !== undefined) {
      throw error
    }
    app.serializerCompiler?.({ ...route, httpStatus: '200' })({})
  } catch (cause) {
    const message = 'These routes need compilers for JSON Schema. With zod, use rest-zod.ts'
    throw new Error(message, { cause })
  }
}
