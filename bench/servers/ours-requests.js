'use strict'

/** This library's tasks for `requests` and `streams`. `variant.schemas` is `zod` or `TypeBox`. */
module.exports = {
  /** `variant.kind` is `query` or `mutation`. */
  procedure (context) {
    const { buy } = require('./request')
    const { Order, Receipt } = useSchemas(context)
    const procedure = context.websock.createProcedure()
    const declaration = { input: Order, output: Receipt, handler: (order) => buy(order) }
    return {
      websocketHandler: { procedures: { buy: procedure[context.variant.kind](declaration) } }
    }
  },

  stream (context) {
    const { generateMessages } = require('./request')
    const { Say, StreamInput } = useSchemas(context)
    const read = context.websock.createProcedure()
      .stream({ input: StreamInput, message: Say, handler: (input) => generateMessages(input) })
    return { websocketHandler: { procedures: { read } } }
  }
}

function useSchemas ({ app, requireFromCheckout, variant }) {
  if (variant.schemas === 'TypeBox') return require('./schemas')
  const provider = requireFromCheckout('fastify-type-provider-zod')
  app.setValidatorCompiler(provider.validatorCompiler)
  app.setSerializerCompiler(provider.serializerCompiler)
  return require('./request')
}
