'use strict'

/* This library's tasks for `layers`. The layers above them are the task `app`. */

/** A route without schemas, whose handler parses and writes the JSON. */
function rawLayer () {
  const { Responder } = require('./respond')
  return {
    websocketHandler: {
      init: (_request, ws) => ws.ok(new Responder()),
      handleIn: ({ data }, responder, ws) =>
        responder.respond(JSON.parse(data))?.then((reply) => ws.push(JSON.stringify(reply)))
    }
  }
}

/** A route with the JSON codec. With `variant.hasTopics`, its rooms are topics. */
function codecLayer ({ variant, websock }) {
  const { Responder } = require('./respond')
  return {
    schema: { websocket: { receive: websock.typed(), send: websock.typed() } },
    websocketHandler: {
      init: (_request, ws) => ws.ok(new Responder(variant.hasTopics ? ws : undefined)),
      handleIn: (message, responder, ws) =>
        responder.respond(message)?.then((reply) => ws.push(reply))
    }
  }
}

/** Procedures whose handlers call zod, and without `variant.hasMiddleware` the middleware too. */
function procedureLayer ({ variant, websock }) {
  const { authenticate, authorize, zod } = require('../app/app')
  const { checkedQuote } = require('./respond')
  const watch = (input, call) => call.subscribe(zod.Room.parse(input).room)
  let procedure = websock.createProcedure()
  let protect = (handler) => async (input, call) => {
    const { user } = await authenticate()
    authorize(user)
    return await handler(input, call)
  }
  if (variant.hasMiddleware) {
    procedure = procedure.use(authenticate).use((_input, { context }) => authorize(context.user))
    protect = (handler) => handler
  }
  const unchecked = websock.typed()
  const procedures = {
    quote: procedure.query({ input: unchecked, output: unchecked, handler: protect(checkedQuote) }),
    watch: procedure.join({ input: unchecked, message: unchecked, handler: protect(watch) })
  }
  return { websocketHandler: { procedures } }
}

module.exports = { codecLayer, procedureLayer, rawLayer }
