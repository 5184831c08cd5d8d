import 'fastify-websock'
import Fastify from './other-fastify/fastify.js' // The test provides this copy in memory.

const app = Fastify()

// route on another copy of Fastify
app.get('/', {
  websocketHandler: {}
})
/* 2:3 Object literal may only specify known properties, and 'websocketHandler' does not exist in type 'RouteShorthandOptionsWithHandler<Server<typeof IncomingMessage, typeof ServerResponse>, IncomingMessage, ServerResponse<IncomingMessage>, ... 4 more ..., FastifyBaseLogger>'. */
