import { FST_WEBSOCK_INVALID_OPTION } from '../../server/errors.ts'
import {
  checkTopicName, isKeptTopic, resolveKeep, type KeptTopic
} from '../../server/handler/topic.ts'
import { show } from '../../server/options/check.ts'
import { toPlainData } from '../../server/values/plain-data.ts'
import { KEPT } from '../../server/pubsub/broker/envelope.ts'
import { encodeKeptMessage } from '../../server/pubsub/history/kept-message.ts'
import { dedupKeyOf, type MessageId } from '../../server/pubsub/history/message-id.ts'
import { ThrottledLogger } from '../../server/logging/throttled-logger.ts'
import { topicKeyOf } from './frames.ts'
import { MAX_PAYLOAD_BYTES } from './limits.ts'

/** The sender in the envelope of a transaction's message, which belongs to no node. */
const NODE_NAME = 'sql'

const emitWarning = (_fields: object, message: string): void =>
  process.emitWarning(message, 'FastifyWebsockWarning')
/** There is no app whose logger could be used, so warnings become process warnings. */
const logger = new ThrottledLogger(() => ({
  error: emitWarning, warn: emitWarning, info: emitWarning, debug: emitWarning, trace: emitWarning
}))

/** Builds the argument of the SQL function `broadcast(text)`. `encodeBroadcast` documents it. */
export function buildBroadcastArgument (topic: KeptTopic, message: unknown, id: MessageId): string {
  if (!isKeptTopic(topic)) {
    const expected = 'a kept topic, from `topic(name, { keep })`'
    throw new FST_WEBSOCK_INVALID_OPTION('`topic` of encodeBroadcast', expected, show(topic))
  }
  checkTopicName(topic.name)
  const { messages, ms, field } = resolveKeep(topic.name, topic.keep)
  const payload = encodeKeptMessage(toPlainData(message, 'message'), {
    node: NODE_NAME, field, maxPayloadBytes: MAX_PAYLOAD_BYTES
  })
  const mark = dedupKeyOf(id, logger) ?? ''
  return [topicKeyOf(KEPT + topic.name), messages, ms, mark, payload.toString('base64')].join(' ')
}
