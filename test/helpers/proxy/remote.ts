import { join } from 'node:path'
import { MessageChannel, receiveMessageOnPort, Worker, type MessagePort } from 'node:worker_threads'
import type { Faults, Forwarder } from './forwarder.ts'

/** A method of `Forwarder`, or `update`, which only applies the faults. */
export type Method = Exclude<keyof Forwarder, 'faults'> | 'update'

export interface Command {
  /** The port of the proxy. `listen` returns it. */
  readonly port?: number
  /** Applied together with the method, with no byte forwarded in between. */
  readonly faults: Faults
  readonly method: Method
  readonly args: readonly unknown[]
}

interface Relay {
  readonly channel: MessagePort
  /** Its only element becomes 1 when an answer is in the channel. */
  readonly isAnswered: Int32Array
}

const TIMEOUT_MS = 60_000

let relay: Relay | undefined

/**
 * Sends a command to the proxy process, and blocks until it has been executed. Node cannot wait for
 * a child's message synchronously, so a worker thread relays it.
 */
export function callProxyProcess (command: Command): unknown {
  const { channel, isAnswered } = relay ??= startRelay()
  Atomics.store(isAnswered, 0, 0)
  channel.postMessage(command)
  // The notification of the previous answer can arrive late, and must not end this wait.
  while (Atomics.load(isAnswered, 0) === 0) {
    if (Atomics.wait(isAnswered, 0, 0, TIMEOUT_MS) === 'timed-out') {
      throw new Error(`the proxy process did not answer "${command.method}"`)
    }
  }
  const { result, error } = receiveMessageOnPort(channel)?.message as
    { result?: unknown, error?: string }
  if (error !== undefined) throw new Error(error)
  return result
}

function startRelay (): Relay {
  const { port1, port2 } = new MessageChannel()
  const isAnswered = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  new Worker(join(import.meta.dirname, 'relay.cjs'), {
    workerData: { channel: port2, isAnswered }, transferList: [port2], execArgv: [], env: {}
  }).unref()
  return { channel: port1, isAnswered }
}
