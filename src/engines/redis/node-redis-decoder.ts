/** The callbacks through which the decoder of `redis` passes on what the server has sent. */
type Decoder = Record<typeof CALLBACKS[number], Callback>
type Callback = (reply: unknown) => unknown

export interface DecoderOwner {
  /** Not documented. */
  _getQueue? (): { readonly decoder?: Partial<Decoder> } | undefined
}

/** A `sunsubscribe` is a push in RESP 3, and a reply in RESP 2. */
const CALLBACKS = ['onPush', 'onReply'] as const
const SUNSUBSCRIBE = Buffer.from('sunsubscribe')

/**
 * Reads each `sunsubscribe` from the undocumented decoder of a `redis` client. While a command is
 * pending, the client itself would drop the notice of a moved slot, or take it for the reply.
 */
export class SunsubscribeInterceptor {
  readonly #client: DecoderOwner
  readonly #intercept: (channel: string) => boolean
  readonly #installed: Partial<Decoder> = {}

  /** If `intercept` returns true, the client does not see that `sunsubscribe`. */
  constructor (client: DecoderOwner, intercept: (channel: string) => boolean) {
    this.#client = client
    this.#intercept = intercept
  }

  /**
   * Wraps the decoder's callbacks, if it is accessible. Call it after each `sSubscribe`, which
   * replaces `onReply` in RESP 2.
   */
  install (): void {
    const decoder = findDecoder(this.#client)
    if (decoder === undefined) return
    for (const name of CALLBACKS) {
      if (decoder[name] === this.#installed[name]) continue
      decoder[name] = this.#wrap(decoder[name])
      this.#installed[name] = decoder[name]
    }
  }

  #wrap (callback: Callback): Callback {
    return (reply) => {
      if (isSunsubscribe(reply) && this.#intercept(String(reply[1]))) return
      return callback(reply)
    }
  }
}

/** Returns the decoder of a client, or undefined if this version gives no access to it. */
export function findDecoder (client: DecoderOwner): Decoder | undefined {
  const decoder = client._getQueue?.()?.decoder
  const hasCallbacks = CALLBACKS.every((name) => typeof decoder?.[name] === 'function')
  return hasCallbacks ? decoder as Decoder : undefined
}

/** Runs for every publication, so it compares the length first. */
function isSunsubscribe (reply: unknown): reply is readonly [kind: Buffer, channel: Buffer] {
  const kind: unknown = Array.isArray(reply) && reply[0]
  return Buffer.isBuffer(kind) && kind.length === SUNSUBSCRIBE.length && kind.equals(SUNSUBSCRIBE)
}
