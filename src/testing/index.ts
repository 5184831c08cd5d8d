export { connect } from './connect.ts'
export { drive } from './drive.ts'
export { ReplyError } from '../wire/reply.ts'

export type { ConnectOptions } from './connect.ts'
export type { Driven, DriveOptions } from './drive.ts'
export type { TestConnection } from './test-connection.ts'
export type { TestJoinOptions, TestSubscription } from './test-subscription.ts'
export type { ClosedWith, Refusal } from './types.ts'
