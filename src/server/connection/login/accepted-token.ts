import { copyString } from '../../values/bytes.ts'

/**
 * The token with which `verify` has succeeded last. It is apart from the connection, so that a job
 * which still holds the function of `ws.keepToken` does not keep a closed connection in memory.
 */
export class AcceptedToken {
  #token: string
  #state: 'undecided' | 'kept' | 'dropped' = 'undecided'

  constructor (token: string) {
    this.#token = token
  }

  /** Returns a function, whose token no logger or serializer can reach. */
  keep (): () => string {
    this.#state = 'kept'
    // A bearer token is a view of its header.
    this.#token = copyString(this.#token)
    return () => this.#token
  }

  replace (token: string): void {
    if (this.#state !== 'dropped') this.#token = token
  }

  dropUnlessKept (): void {
    if (this.#state === 'kept') return
    this.#state = 'dropped'
    this.#token = ''
  }
}
