import type { FastifyInstance, FastifyRequest } from 'fastify'

const MAX_COVER_BYTES = 2 * 1024 * 1024

interface ById {
  readonly Params: { readonly id: string }
}

interface CoverOptions {
  /** Each rejects if the user lacks the permission, or the book does not exist. */
  readonly checkRead: (request: FastifyRequest<ById>) => Promise<unknown>
  readonly checkWrite: (request: FastifyRequest<ById>) => Promise<unknown>
}

export async function covers (app: FastifyInstance, options: CoverOptions): Promise<void> {
  const stored = new Map<string, Buffer>()

  // A form on another site can send neither PUT nor this content type.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('image/png', { parseAs: 'buffer' }, (_request, body, done) => {
    done(null, body)
  })

  app.put<ById & { Body: Buffer | undefined }>('/books/:id/cover', {
    bodyLimit: MAX_COVER_BYTES,
    // This hook runs before the body is read.
    onRequest: options.checkWrite
  }, async (request, reply) => {
    if (request.body === undefined || request.body.length === 0) {
      throw Object.assign(new Error('Send the image as the body'), { statusCode: 400 })
    }
    stored.set(request.params.id, request.body)
    return reply.code(204).send()
  })

  app.get<ById>('/books/:id/cover', { onRequest: options.checkRead }, async (request, reply) => {
    const cover = stored.get(request.params.id)
    if (cover === undefined) {
      return reply.callNotFound()
    }
    // A browser must not treat what a user has uploaded as a page.
    return reply.type('image/png').header('x-content-type-options', 'nosniff').send(cover)
  })
}
