import type { Peer } from '../helpers/procedures/server.ts'

interface SentCall {
  readonly kind: 'join' | 'stream' | undefined
  replies: number
  /** The messages of a stream that have arrived. */
  messages: number
  /** The `$topic` values of a join, from its reply until its `$ended`. */
  topics: string[] | undefined
}

/** A raw client that checks each frame against the calls that it has sent. */
export class CheckingPeer {
  readonly peer: Peer
  readonly calls = new Map<number, SentCall>()
  /** Every status that has ended a call. 200 stands for a result and for a clean end. */
  readonly statuses = new Set<number>()
  readonly violations: string[] = []
  /** The number of the newest broadcast, by `$topic` and sending node. */
  readonly #newest = new Map<string, number>()

  constructor (peer: Peer) {
    this.peer = peer
    peer.client.socket.on('message', (data) => {
      const violation = this.#receive(JSON.parse(String(data)))
      if (violation !== undefined) this.violations.push(`${violation}: ${String(data)}`)
    })
  }

  get isOpen (): boolean {
    const { socket } = this.peer.client
    return socket.readyState === socket.OPEN
  }

  get unanswered (): number[] {
    return [...this.calls].filter(([, { replies }]) => replies === 0).map(([ref]) => ref)
  }

  call (path: string, kind: SentCall['kind'], input: { id: number }): void {
    this.calls.set(input.id, { kind, replies: 0, messages: 0, topics: undefined })
    this.peer.send({ $call: path, kind, ref: input.id, input, window: 2 })
  }

  acknowledgeAll (): void {
    for (const [ref, { kind, replies, messages }] of this.calls) {
      if (kind === 'stream' && replies === 0) this.peer.send({ $ack: ref, count: messages })
    }
  }

  /** Returns what is wrong with a frame, if anything. */
  #receive (frame: any): string | undefined {
    if ('$topic' in frame) return this.#receiveBroadcast(frame)
    const call = this.calls.get(frame.$reply ?? frame.$ended ?? frame.$to)
    if (call === undefined) return 'a frame for no call'
    if (!('$to' in frame)) this.statuses.add(frame.error?.statusCode ?? 200)
    if ('$reply' in frame) {
      call.topics = frame.topics
      return ++call.replies > 1 ? 'a second reply' : undefined
    }
    if (call.kind === 'stream') {
      if (call.replies > 0) return 'a message after the end of its stream'
      return frame.$message === call.messages++ ? undefined : 'a stream out of order'
    }
    if (call.topics === undefined) return 'a frame for a call that is not joined'
    if ('$ended' in frame) call.topics = undefined
    return undefined
  }

  #receiveBroadcast ({ $topic, $message, position }: any): string | undefined {
    const isJoined = [...this.calls.values()].some(({ topics }) => topics?.includes($topic))
    if (!isJoined) return 'a broadcast for no join'
    // A later join of a kept topic replays its messages.
    if (position !== undefined) return undefined
    const key = `${$topic} ${$message.node}`
    const previous = this.#newest.get(key) ?? 0
    this.#newest.set(key, $message.number)
    return $message.number > previous ? undefined : 'a broadcast out of order'
  }
}
