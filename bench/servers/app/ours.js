'use strict'

/** This library's task for `app`. `variant.schemas` is `zod` or `TypeBox`. */
function app ({ app: fastify, requireFromCheckout, variant, websock }) {
  const { CARD, authenticate, authorize, list, quote, tokens, zod } = require('./app')
  if (variant.schemas === 'zod') {
    const provider = requireFromCheckout('fastify-type-provider-zod')
    fastify.setValidatorCompiler(provider.validatorCompiler)
    fastify.setSerializerCompiler(provider.serializerCompiler)
  }
  const { Card, Cards, Count, Order, Quote, Room, Token } =
    variant.schemas === 'zod' ? zod : require('./typebox')
  const procedure = websock.createProcedure()
    .use(authenticate)
    .use((_input, { context }) => authorize(context.user))
  const procedures = {
    quote: procedure.query({ input: Order, output: Quote, handler: quote }),
    list: procedure.query({ input: Count, output: Cards, handler: list }),
    tokens: procedure.stream({ input: Count, message: Token, handler: tokens }),
    watch: procedure.join({
      input: Room,
      message: Card,
      handler: ({ room }, call) => call.subscribe(room)
    }),
    announce: procedure.mutation({
      input: Room,
      handler ({ room }) { void fastify.websock.broadcast(room, CARD) }
    })
  }
  return { websocketHandler: { procedures } }
}

module.exports = { app }
