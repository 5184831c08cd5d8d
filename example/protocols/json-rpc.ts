import type { FastifyPluginAsync } from 'fastify'
import { typed, type WebsocketContext } from 'fastify-websock'

type Id = string | number | null
interface Request { jsonrpc: '2.0', id?: Id, method: string, params?: object }
interface Response {
  jsonrpc: '2.0'
  id: Id
  result?: unknown
  error?: { code: number, message: string }
}
type Send = Request | Response | Response[]
type Ws = Pick<WebsocketContext<Send, never, never>, 'ask'>

// The error codes of JSON-RPC 2.0, section 5.1.
const PARSE_ERROR = -32700
const INVALID_REQUEST = -32600
const METHOD_NOT_FOUND = -32601
const INVALID_PARAMS = -32602
const SERVER_ERROR = -32000

class InvalidParams extends Error {}

const methods = new Map<string, (params: object | undefined, ws: Ws) => unknown>([
  ['add', add],
  ['pay', pay]
])

/** JSON-RPC 2.0 in both directions: a server method may call methods of the client. */
export const jsonRpc: FastifyPluginAsync = async (app) => {
  app.get('/json-rpc', {
    schema: { websocket: { receive: typed<unknown>(), send: typed<Send>() } },
    websocketOptions: { taskOverflow: 'wait' },
    websocketHandler: {
      handleIn (message, _state, ws) {
        // Each request runs as a task, so that a slow one does not delay the others.
        ws.run(async () => {
          const isBatch = Array.isArray(message) && message.length > 0
          if (isBatch) {
            const responses = (await Promise.all(message.map((one) => respond(one, ws)))).flat()
            // An array means several messages, so the batch response is wrapped in another one.
            if (responses.length > 0) ws.send([responses])
          } else {
            ws.send(await respond(message, ws))
          }
          // Lets other responses queue behind a large one. Awaiting it would keep the task's slot,
          // and block a client that writes all its requests before it reads.
          void ws.drained()
        })
      },
      handleInvalid: ({ error }, _state, ws) => ws.push(failure(null, PARSE_ERROR, error.message))
    }
  })
}

/** Returns one response, or none for a notification. */
async function respond (message: unknown, ws: Ws): Promise<Response[]> {
  if (!isRequest(message)) {
    const { id } = (message ?? {}) as { id?: unknown }
    return [failure(isId(id) ? id : null, INVALID_REQUEST, 'Invalid Request')]
  }
  const response = await execute(message, ws)
  return message.id === undefined ? [] : [response]
}

function isRequest (message: unknown): message is Request {
  const { jsonrpc, id, method, params } = (message ?? {}) as Record<string, unknown>
  return jsonrpc === '2.0' &&
    typeof method === 'string' &&
    (id === undefined || isId(id)) &&
    (params === undefined || (typeof params === 'object' && params !== null))
}

function isId (id: unknown): id is Id {
  return typeof id === 'string' || Number.isFinite(id) || id === null
}

async function execute ({ id = null, method, params }: Request, ws: Ws): Promise<Response> {
  const run = methods.get(method)
  if (run === undefined) return failure(id, METHOD_NOT_FOUND, `there is no method ${method}`)
  try {
    return { jsonrpc: '2.0', id, result: await run(params, ws) }
  } catch (error) {
    // These methods throw nothing secret. If yours can, such as the error of a database, log it
    // and send a fixed message.
    const code = error instanceof InvalidParams ? INVALID_PARAMS : SERVER_ERROR
    return failure(id, code, (error as Error).message)
  }
}

function failure (id: Id, code: number, message: string): Response {
  return { jsonrpc: '2.0', id, error: { code, message } }
}

function add (params: object | undefined): number {
  if (!Array.isArray(params) || params.length !== 2 || !params.every(Number.isFinite)) {
    throw new InvalidParams('params must be an array of two numbers')
  }
  return params[0] + params[1]
}

async function pay (params: object | undefined, ws: Ws): Promise<string> {
  const { amount } = (params ?? {}) as { amount?: unknown }
  if (!Number.isFinite(amount)) throw new InvalidParams('params.amount must be a number')
  const isConfirmed = await callClient(ws, 'confirm', { amount }) === true
  return isConfirmed ? `${amount} paid` : 'not paid'
}

async function callClient (ws: Ws, method: string, params: object): Promise<unknown> {
  const { result, error } = await ws.ask<Response>((id) => ({ jsonrpc: '2.0', id, method, params }))
  if (error !== undefined) throw new Error(error.message)
  return result
}
