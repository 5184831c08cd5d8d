import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import Fastify from 'fastify'
import { createProcedure, defineWebsocketRoute } from 'fastify-websock'
import { connect } from 'fastify-websock/client'
import { Type } from 'typebox'

const app = Fastify()
const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()
const whoami = procedure.query({ handler: (_input, { state }) => state.user })

// procedures without init
defineWebsocketRoute({
  websocketHandler: { procedures: { whoami } }
})
/* 2:3 Property 'init' is missing in type '{ procedures: { whoami: Procedure<Signature<"query", void, string, never, ClientErrors<TypeBoxTypeProvider, {}>>, { user: string; }>; }; }' but required in type 'TheseProceduresNeedAnInit'. */

// inline procedures without init
app.get('/', {
  websocketHandler: { procedures: { whoami } }
})
/* 1:14 Property 'handler' is missing in type '{ websocketHandler: { procedures: { whoami: Procedure<Signature<"query", void, string, never, ClientErrors<TypeBoxTypeProvider, {}>>, { ...; }>; }; }; }' but required in type 'RouteShorthandOptionsWithHandler<Server<typeof IncomingMessage, typeof ServerResponse>, IncomingMessage, ServerResponse<IncomingMessage>, ... 4 more ..., FastifyBaseLogger>'. */

// init with another state
defineWebsocketRoute({
  websocketHandler: { init: (_args, ws) => ws.ok({ name: 'ann' }), procedures: { whoami } }
})
/* 2:44 Property 'user' is missing in type '{ name: string; }' but required in type '{ user: string; }'. */

// input without the field that the middleware reads
procedure.use((_input: { id: string }) => {}).query({
  input: Type.Object({ name: Type.String() }),
  handler () {}
})
/* 2:3 Property 'needs' is missing in type 'TObject<{ name: TString; }>' but required in type 'InputMustHaveTheFieldsOfTheMiddleware<{ id: string; }>'. */

// literal from a handler without parameters
procedure.query({
  output: Type.Object({ status: Type.Literal('up') }),
  handler: () => ({ status: 'up' })
})
/* 3:18 Type 'string' is not assignable to type '"up"'. */

// setState in a query
procedure.query({
  handler: (_input, call) => call.setState({ user: 'bob' })
})
/* 2:35 Property 'setState' does not exist on type 'Call<{ user: string; }, {}, DataOf<TypeBoxTypeProvider, {}>>'. */

// onOpen without scope
connect('wss://example.com', { onOpen () {} })
/* 1:30 Property 'scope' is missing in type '{ onOpen(): void; }' but required in type 'OnOpenNeedsScope'. */
