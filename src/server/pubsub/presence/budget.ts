/** A byte limit that several replicas share. */
export class Budget {
  readonly #max: number
  #used = 0

  constructor (max: number) {
    this.#max = max
  }

  /** Reserves bytes. Returns false, and reserves nothing, if too few are left. */
  reserve (bytes: number): boolean {
    if (bytes > 0 && this.#used + bytes > this.#max) return false
    this.#used += bytes
    return true
  }

  release (bytes: number): void { this.#used -= bytes }

  /** True if an eighth is free. The margin prevents a snapshot request for every freed entry. */
  get hasRoom (): boolean {
    return this.#used < this.#max * 7 / 8
  }
}
