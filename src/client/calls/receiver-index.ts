import { ALL_JOINS } from '../../wire/join.ts'
import type { ClientInternals, Fields, Receiver } from '../internals.ts'

/** Lets a join or a stream receive the messages with these refs or `$topic` values. */
export function addKeys (
  { receiversByKey }: ClientInternals, receiver: Receiver, keys: Iterable<string>
): void {
  for (const key of keys) {
    receiversByKey.set(key, (receiversByKey.get(key) ?? new Set<Receiver>()).add(receiver))
  }
}

/** Undoes `addKeys`. */
export function removeKeys (
  { receiversByKey }: ClientInternals, receiver: Receiver, keys: Iterable<string>
): void {
  for (const key of keys) {
    const receivers = receiversByKey.get(key)
    if (receivers?.delete(receiver) && receivers.size === 0) receiversByKey.delete(key)
  }
}

/** Passes a message to the joins and streams that it may belong to, oldest first. */
export function offerToReceivers (client: ClientInternals, message: Fields): void {
  const key = message['$ended'] ?? message['$reply'] ?? message['$topic'] ?? message['$to']
  const found = key === ALL_JOINS ? client.receivers : client.receiversByKey.get(key)
  // A copy, because the callbacks may join and leave. The set is in the order of the replies.
  const receivers = [...found ?? []].sort((a, b) => a.order - b.order)
  for (const receiver of receivers) receiver.receive(message)
}
