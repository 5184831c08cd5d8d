'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')
const { authenticate, authorize, list, quote, zod } = require('./app')

const requireFromRoot = createRequire(join(__dirname, '../../../package.json'))

/** Plain Fastify routes over HTTP/1.1, with two hooks as the middlewares. */
async function start () {
  const { Cards, Count, Order, Quote } = zod
  const { serializerCompiler, validatorCompiler } = requireFromRoot('fastify-type-provider-zod')
  const app = requireFromRoot('fastify')()
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorateRequest('user', '')
  app.decorateRequest('role', '')
  app.addHook('preHandler', async (request) => {
    request.user = (await authenticate()).user
  })
  app.addHook('preHandler', (request, _reply, done) => {
    request.role = authorize(request.user).role
    done()
  })
  const route = (body, response) => ({ schema: { body, response: { 200: response } } })
  app.post('/quote', route(Order, Quote), ({ body }) => quote(body))
  app.post('/list', route(Count, Cards), ({ body }) => list(body))
  await app.listen({ host: '127.0.0.1', port: 0 })
  return app.server.address().port
}

module.exports = { start }
