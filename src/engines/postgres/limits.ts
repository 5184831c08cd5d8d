import { MAX_ENTRY_HEADER_BYTES } from '../../server/pubsub/history/broker-feed.ts'

/** The maximum size of a publication. */
export const MAX_PAYLOAD_BYTES = 1024 * 1024
/** The maximum size of a stored message, whose publication also has two entry ids. */
export const MAX_MESSAGE_BYTES = MAX_PAYLOAD_BYTES - MAX_ENTRY_HEADER_BYTES
/** A statement reads or writes messages until it has reached this size. */
export const BATCH_BYTES = 1024 * 1024
