export { ReplyError } from '../wire/reply.ts'
export { ClientError } from './client-error.ts'
export { connect } from './client.ts'
export { join } from './join.ts'

export type { Codec } from '../wire/codec.ts'
export type { ClientErrorCode } from './client-error.ts'
export type { ClientContract, Incoming, JoinRequest, JoinResult, Outgoing } from './contract.ts'
export type {
  Client,
  ClientOptions,
  ClientState,
  ConnectionEnd,
  Failure,
  GiveUp,
  JoinOptions,
  PingOptions,
  QueueOptions,
  RequestOptions,
  SendResult,
  Subscription,
  WebSocketConstructor,
  WebSocketLike
} from './types.ts'
