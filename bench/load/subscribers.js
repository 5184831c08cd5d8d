'use strict'

const { cpuShare, readUsage } = require('../harness/control')
const { percentile } = require('../harness/statistics')
const { openClient } = require('./client')

const OPENING_AT_ONCE = 256
const CLOSE = 0x88
/** The longest wait of a client before it tries again when the server has gone. */
const RETRY_MS = 1000

/** Readers of one topic, which come back when they are cut, and tell the server what they have. */
class Visitors {
  /** The number of the newest message that any of them has. */
  newest = 0
  received = 0
  missed = 0
  repeated = 0
  /** For each return the time from its beginning until the visitor had what was the newest then. */
  returnsMs = []
  /** When the server closed the first connection. */
  closedAt
  isOver = false
  #visitors

  constructor (target, count) {
    this.count = count
    this.#visitors = Array.from({ length: count }, (_, number) => new Visitor(target, number, this))
  }

  async open () {
    const left = [...this.#visitors]
    const open = async () => { while (left.length > 0) await left.pop().open() }
    await Promise.all(Array.from({ length: OPENING_AT_ONCE }, open))
    return this
  }

  /** Cuts each of them every `connectedMs`, for `awayMs`, at different times. */
  cut (connectedMs, awayMs) {
    for (const [number, visitor] of this.#visitors.entries()) {
      visitor.cut(connectedMs, awayMs, connectedMs * (1 + number / this.#visitors.length) / 2)
    }
  }

  /** Sends them to the port of another process. Each tenth leaves at once, for `awayMs`. */
  move (target, awayMs) {
    for (const [number, visitor] of this.#visitors.entries()) {
      visitor.target = target
      if (number % 10 === 0) visitor.leave(awayMs)
    }
  }

  /** Called for each return. */
  onReturn = () => {}

  close () {
    this.isOver = true
    for (const visitor of this.#visitors) visitor.close()
  }
}

class Visitor {
  target
  #number
  #all
  #client
  #timer
  #text = ''
  /** The number of the newest message, and its position. */
  #last = 0
  #position = ''
  /** The session of socket.io. */
  #session
  /** When it began to come back, and the number of the newest message then. */
  #return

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
    client.onBytes = (buffer, length) => this.#read(buffer.latin1Slice(0, length))
    this.#text = ''
    this.#read(client.early)
    this.#checkReturn()
  }

  cut (connectedMs, awayMs, firstMs) {
    this.#timer = setTimeout(() => {
      this.leave(awayMs)
      this.cut(connectedMs, awayMs, awayMs + connectedMs)
    }, firstMs)
  }

  close () {
    clearTimeout(this.#timer)
    this.#client?.destroy()
  }

  /** Cuts its connection, and comes back later. */
  leave (ms) {
    this.#client?.destroy()
    this.#client = undefined
    setTimeout(() => {
      if (this.#all.isOver) return
      this.#return = { beganAt: performance.now(), newest: this.#all.newest }
      this.open().catch(() => this.leave(Math.random() * RETRY_MS))
    }, ms)
  }

  /** Splits what has come into text frames. */
  #read (bytes) {
    this.#text += bytes
    for (;;) {
      const [, short, high, low] = Array.from(this.#text.slice(0, 4), (byte) => byte.charCodeAt(0))
      const head = short === 126 ? 4 : 2
      const end = head + (short === 126 ? high * 256 + low : short)
      if (!(this.#text.length >= end)) return
      const text = this.#text.slice(head, end)
      const isClose = this.#text.charCodeAt(0) === CLOSE
      this.#text = this.#text.slice(end)
      if (isClose) return this.#client.onEnd()
      this.#hear(text)
    }
  }

  #hear (text) {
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
    this.#checkReturn()
  }

  #checkReturn () {
    if (this.#return === undefined || this.#last < this.#return.newest) return
    this.#all.returnsMs.push(performance.now() - this.#return.beganAt)
    this.#return = undefined
    this.#all.onReturn()
  }
}

function openVisitors ({ target, clients }) {
  return new Visitors(target, clients).open()
}

/** Cuts the visitors again and again. `value`: the messages that arrive each second. */
async function measureDrops (visitors, { connectedMs, awayMs, times }) {
  const before = readUsage()
  visitors.cut(connectedMs, awayMs)
  await new Promise((resolve) => setTimeout(resolve, times.measureMs))
  const after = readUsage()
  visitors.close()
  return {
    value: visitors.received * 1000 / (after.atMs - before.atMs),
    loadCpu: cpuShare(before, after),
    more: summarize(visitors)
  }
}

/**
 * The server is replaced by that of `target`, where all come back. `value`: ms from the first close
 * until all are there.
 */
async function measureDeploy (visitors, { target, awayMs }) {
  visitors.move(target, awayMs)
  await new Promise((resolve) => {
    visitors.onReturn = () => { if (visitors.returnsMs.length === visitors.count) resolve() }
  })
  visitors.close()
  return { value: performance.now() - visitors.closedAt, more: summarize(visitors) }
}

function summarize ({ received, missed, repeated, returnsMs }) {
  const sorted = Float64Array.from(returnsMs).sort()
  return {
    missed,
    missedPercent: missed * 100 / (received + missed),
    repeated,
    p50: percentile(sorted, 0.5),
    p99: percentile(sorted, 0.99)
  }
}

module.exports = { measureDeploy, measureDrops, openVisitors }
