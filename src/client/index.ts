export { ClientError } from './client-error.ts'
export { ReplyError } from '../wire/reply.ts'
export { connect } from './client.ts'
export { join } from './join.ts'

export type { Codec } from '../wire/codec.ts'
export type { ClientErrorCode } from './client-error.ts'
export type {
  Client,
  ClientContract,
  ClientOptions,
  ClientState,
  ConnectionEnd,
  Failure,
  GiveUp,
  Incoming,
  JoinOptions,
  JoinRequest,
  PingOptions,
  QueueOptions,
  RequestOptions,
  SendResult,
  Subscription,
  WebSocketConstructor,
  WebSocketLike
} from './types.ts'
