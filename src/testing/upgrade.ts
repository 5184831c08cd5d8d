import { randomBytes } from 'node:crypto'
import {
  request as requestHttp,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders
} from 'node:http'
import { request as requestHttps, type RequestOptions } from 'node:https'
import type { Duplex } from 'node:stream'
import { after } from './real-time.ts'
import type { Expectation } from './transcript.ts'
import { encodeLogin } from '../wire/auth.ts'
import { isCodec } from '../wire/codec.ts'
import { TestLogin, type TestAuth } from './test-login.ts'
import type { ExpectOptions, Refusal } from './types.ts'

export interface UpgradeOptions {
  /** The login for `ws.authenticate`, sent as by the client's `auth`. A cookie needs no token. */
  readonly auth?: TestAuth
  /** Additional request headers, such as `cookie`, `origin` or `authorization`. */
  readonly headers?: OutgoingHttpHeaders
  /** The subprotocols that the client offers, in order of preference. */
  readonly subprotocols?: readonly string[]
}

/** The server's response to an upgrade request. */
export interface Answer {
  readonly headers: IncomingHttpHeaders
  readonly socket: Duplex
  /** The bytes that arrived with the 101. They may contain the first frames. */
  readonly head: Buffer
  /** Undefined when the upgrade succeeded. */
  readonly refused: Refusal | undefined
  /** Defined if `auth` has `getToken`. */
  readonly login?: TestLogin | undefined
}

/**
 * Sends an upgrade request (RFC 6455 §4.1). Resolves in the same event loop turn as the response,
 * so that the caller can listen before any frame is lost. Rejects after `timeoutMs`.
 */
export async function askForUpgrade (
  target: RequestOptions,
  isTls: boolean,
  { headers = {}, codec = 'raw', timeoutMs = 3000, ...options }:
  UpgradeOptions & Pick<ExpectOptions<string>, 'codec' | 'timeoutMs'>,
  fail: Expectation
): Promise<Answer> {
  const { subprotocols = codec === 'raw' || isCodec(codec) ? [] : Object.keys(codec) } = options
  const { auth } = options
  const login = auth?.getToken && new TestLogin(auth.getToken.bind(auth))
  const token = auth?.token ?? (login && await auth?.getToken?.()) ?? undefined
  const offer = [...subprotocols, ...auth ? encodeLogin(String(auth.user), token) : []]
  const request = (isTls ? requestHttps : requestHttp)({
    ...target,
    ...login && { path: login.extendPath(target.path ?? '/') },
    headers: {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': randomBytes(16).toString('base64'),
      ...(offer.length > 0 && { 'sec-websocket-protocol': offer.join(', ') }),
      ...Object.fromEntries(Object.entries(headers).filter(([, value]) => value !== undefined))
    }
  })
  return new Promise((resolve, reject) => {
    const cancel = after(timeoutMs, () => {
      reject(fail(`no answer to the upgrade of ${target.path} within ${timeoutMs} ms`))
      request.destroy()
    })
    request.on('error', reject).on('close', cancel)
    request.on('upgrade', (response, socket, head) =>
      resolve({ headers: response.headers, socket, head, refused: undefined, login })
    )
    request.on('response', (response) => { readRefusal(response).then(resolve, reject) })
    request.end()
  })
}

async function readRefusal (response: IncomingMessage): Promise<Answer> {
  const { headers, socket, statusCode = 0 } = response
  const chunks: Buffer[] = []
  for await (const chunk of response) chunks.push(chunk as Buffer)
  const body = Buffer.concat(chunks).toString()
  const refused: Refusal = { statusCode, headers, body, json: () => JSON.parse(body) as unknown }
  return { headers, socket, head: Buffer.alloc(0), refused }
}
