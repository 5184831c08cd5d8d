'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { percentile } = require('../harness/statistics')
const { openClient } = require('./client')
const { readTextFrames } = require('./text-frames')

const CONCURRENT_OPENS = 256
/** The maximum delay before a client reconnects after the server has closed its connection. */
const RETRY_MS = 1000

/** Subscribers of one topic that reconnect with the position of their last message. */
class Subscribers {
  /** The number of the newest message that any client has received. */
  newest = 0
  received = 0
  missed = 0
  repeated = 0
  /** For each reconnect, the time until the client had caught up with the messages it missed. */
  recoveriesMs = []
  /** When the server first closed a connection. */
  closedAt
  isOver = false
  #subscribers

  constructor (target, count) {
    this.count = count
    this.#subscribers =
      Array.from({ length: count }, (_, number) => new Subscriber(target, number, this))
  }

  async open () {
    const left = [...this.#subscribers]
    const open = async () => { while (left.length > 0) await left.pop().open() }
    await Promise.all(Array.from({ length: CONCURRENT_OPENS }, open))
    return this
  }

  /** Disconnects each client for `offlineMs` after every `connectedMs`, at staggered times. */
  disconnect (connectedMs, offlineMs) {
    for (const [number, subscriber] of this.#subscribers.entries()) {
      const firstMs = connectedMs * (1 + number / this.count) / 2
      subscriber.disconnect(connectedMs, offlineMs, firstMs)
    }
  }

  /** Redirects future connections to `target`. Every tenth client goes offline for `offlineMs`. */
  move (target, offlineMs) {
    for (const [number, subscriber] of this.#subscribers.entries()) {
      subscriber.target = target
      if (number % 10 === 0) subscriber.leave(offlineMs)
    }
  }

  /** Called each time a client has reconnected and caught up. */
  onRecovered = () => {}

  close () {
    this.isOver = true
    for (const subscriber of this.#subscribers) subscriber.close()
  }
}

class Subscriber {
  target
  #number
  #all
  #client
  #timer
  /** The number and the position of the last message received. */
  #last = 0
  #position = ''
  /** The id for socket.io's connection state recovery. */
  #session
  /** When the current reconnect began, and the number of the newest message at that time. */
  #recovery

  constructor (target, number, all) {
    this.target = target
    this.#number = number
    this.#all = all
  }

  async open () {
    const { path, socketIo } = this.target
    const client = await openClient({
      ...this.target,
      path: socketIo ? path : `${path}?since=${this.#position}`,
      credentials: this.#session && { pid: this.#session, offset: this.#position }
    }, this.#number)
    if (this.#all.isOver) return client.destroy()
    this.#client = client
    client.onEnd = () => {
      this.#all.closedAt ??= performance.now()
      this.leave(Math.random() * RETRY_MS)
    }
    readTextFrames(client, (text) => this.#receive(text))
    this.#checkRecovered()
  }

  disconnect (connectedMs, offlineMs, firstMs) {
    this.#timer = setTimeout(() => {
      this.leave(offlineMs)
      this.disconnect(connectedMs, offlineMs, offlineMs + connectedMs)
    }, firstMs)
  }

  close () {
    clearTimeout(this.#timer)
    this.#client?.destroy()
  }

  /** Drops the connection, and reconnects after `ms`. */
  leave (ms) {
    this.#client?.destroy()
    this.#client = undefined
    setTimeout(() => {
      if (this.#all.isOver) return
      this.#recovery = { beganAt: performance.now(), newest: this.#all.newest }
      this.open().catch(() => this.leave(Math.random() * RETRY_MS))
    }, ms)
  }

  #receive (text) {
    if (text.startsWith('40')) this.#session = JSON.parse(text.slice(2)).pid
    if (!/^(42\[|\{)/.test(text)) return
    const [, message, position] = text[0] === '{'
      ? ['m', JSON.parse(text)]
      : JSON.parse(text.slice(2))
    this.#position = position ?? message.position
    if (message.id <= this.#last) return this.#all.repeated++
    if (this.#last > 0) this.#all.missed += message.id - this.#last - 1
    this.#last = message.id
    this.#all.newest = Math.max(this.#all.newest, message.id)
    this.#all.received++
    this.#checkRecovered()
  }

  #checkRecovered () {
    if (this.#recovery === undefined || this.#last < this.#recovery.newest) return
    this.#all.recoveriesMs.push(performance.now() - this.#recovery.beganAt)
    this.#recovery = undefined
    this.#all.onRecovered()
  }
}

function openSubscribers ({ target, clients }) {
  return new Subscribers(target, clients).open()
}

/** Disconnects the clients repeatedly. `value` is the messages received per second. */
async function measureDrops (subscribers, { connectedMs, offlineMs, times }) {
  const before = readUsage()
  subscribers.disconnect(connectedMs, offlineMs)
  await new Promise((resolve) => setTimeout(resolve, times.measureMs))
  const after = readUsage()
  subscribers.close()
  return {
    value: subscribers.received * 1000 / (after.atMs - before.atMs),
    loadCpu: cpuShare(before, after),
    more: summarize(subscribers)
  }
}

/**
 * Moves the clients to the server at `target`. `value` is the time in ms from the first close until
 * all have reconnected and caught up.
 */
async function measureDeploy (subscribers, { target, offlineMs }) {
  subscribers.move(target, offlineMs)
  await new Promise((resolve) => {
    subscribers.onRecovered = () => {
      if (subscribers.recoveriesMs.length === subscribers.count) resolve()
    }
  })
  subscribers.close()
  return { value: performance.now() - subscribers.closedAt, more: summarize(subscribers) }
}

function summarize ({ received, missed, repeated, recoveriesMs }) {
  const sorted = Float64Array.from(recoveriesMs).sort()
  return {
    missed,
    missedPercent: missed * 100 / (received + missed),
    repeated,
    p50: percentile(sorted, 0.5),
    p99: percentile(sorted, 0.99)
  }
}

module.exports = { measureDeploy, measureDrops, openSubscribers }
