'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { percentile } = require('../harness/statistics')

const MAX_LATENCIES = 1 << 20
const SETTLE_TIMEOUT_MS = 20_000

/** One measured interval. It counts round trips and records their latencies. */
class Slice {
  #roundTrips = 0
  #counted = 0
  #latencies = new Float64Array(MAX_LATENCIES)
  #timed = 0
  #inFlight = 0
  #stopping = false
  #settle
  #settled = new Promise((resolve, reject) => { this.#settle = { resolve, reject } })

  /** Starts a round trip and returns its start time. Returns undefined once the slice is over. */
  begin () {
    if (this.#stopping) return undefined
    this.#inFlight++
    return performance.now()
  }

  end (beganAtMs) {
    if (this.#timed < MAX_LATENCIES) this.#latencies[this.#timed++] = performance.now() - beganAtMs
    this.#roundTrips++
    if (--this.#inFlight === 0 && this.#stopping) this.#settle.resolve()
  }

  /** Counts messages that are not the end of a round trip. */
  count (messages = 1) {
    this.#counted += messages
  }

  /** Aborts the slice, so that `measure` rejects. */
  fail (error) {
    this.#stopping = true
    this.#settle.reject(error)
  }

  /** Waits `warmMs`, measures for `measureMs`, and then awaits the round trips in flight. */
  async measure ({ warmMs, measureMs }) {
    await this.#pass(warmMs)
    this.#roundTrips = this.#counted = this.#timed = 0
    const before = readUsage()
    await this.#pass(measureMs)
    const after = readUsage()
    const [roundTrips, counted, seconds] = [
      this.#roundTrips,
      this.#counted,
      (after.atMs - before.atMs) / 1000
    ]
    this.#stopping = true
    if (this.#inFlight > 0) await this.#settleInTime()
    return {
      roundTripsPerSecond: roundTrips / seconds,
      countedPerSecond: counted / seconds,
      latencyMicroseconds: this.#summarizeLatencies(),
      loadCpu: cpuShare(before, after)
    }
  }

  #summarizeLatencies () {
    if (this.#timed === 0) return undefined
    const latencies = this.#latencies.slice(0, this.#timed).sort()
    return {
      p50: percentile(latencies, 0.5) * 1000,
      p99: percentile(latencies, 0.99) * 1000
    }
  }

  async #pass (ms) {
    let timer
    await Promise.race([
      this.#settled,
      new Promise((resolve) => {
        timer = setTimeout(resolve, ms)
      })
    ])
    clearTimeout(timer)
  }

  async #settleInTime () {
    const timer = setTimeout(
      () => this.fail(new Error('the last responses timed out')),
      SETTLE_TIMEOUT_MS
    )
    await this.#settled
    clearTimeout(timer)
  }
}

module.exports = { Slice }
