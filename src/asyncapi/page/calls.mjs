import { CallRow } from './call-row.mjs'
import { h } from './dom.mjs'
import { isRecord } from './model.mjs'
import { appendField, parse } from './payload.mjs'

/** A call is listed, so that it can be cancelled, when it has had no reply for this long. */
const SLOW_CALL_MS = 300
/** Paces a fast stream to one window per delay, which keeps the page responsive. */
const ACK_DELAY_MS = 50
const CANCELLED = 499

/**
 * Follows the calls of the console's connection: matches replies and messages to them, acknowledges
 * the messages of streams, and lists what can be left or cancelled.
 *
 * `sent` and `received` return what the log shows about a message: a `tag`, and for the library's
 * own messages also a `name` and a `warning`.
 */
export class CallTracker {
  element = h('ul.joins', { 'aria-label': 'Joins and running calls' })
  /** The calls that await a reply, oldest first. */
  #pending = []
  /** The active joins, by their ref as a string. */
  #joins = new Map()
  #count = 0
  #send

  /** `send` sends a control message. It gets the message's key in the document, and its value. */
  constructor (send) {
    this.#send = send
  }

  /** Forgets the previous connection. */
  reset () {
    this.#count = 0
    this.element.replaceChildren()
  }

  // ── sent messages

  /** Records a sent message. `message` is its description in the document. */
  sent (message, value) {
    if (!isRecord(value)) return {}
    if (message['x-role'] === 'leave') return { tag: this.#leave(value.$leave)?.label }
    if (message.key === 'ack') return { tag: this.#findPending(value.$ack)?.label }
    if (!isCall(message)) return {}
    const label = `#${++this.#count}`
    const call = {
      ref: value.ref === undefined || value.ref === '' ? null : value.ref,
      name: message.name,
      label,
      title: `${message.name} ${label}`,
      isJoin: message['x-procedure-kind'] === 'join',
      isStream: message['x-procedure-kind'] === 'stream',
      summary: JSON.stringify(value.input) ?? '',
      sentAt: performance.now(),
      window: value.window,
      acknowledged: 0
    }
    this.#pending.push(call)
    if (call.isStream) this.#list(call, 'running')
    else call.timer = setTimeout(() => this.#list(call, 'running'), SLOW_CALL_MS)
    return { tag: label }
  }

  /** A call without a reply stays pending, because the server decides how it ends. */
  #leave (ref) {
    const call = this.#findPending(ref)
    if (call !== undefined) call.isLeft = true
    return this.#endJoin(ref, 'left') ?? call
  }

  // ── received messages

  received (value) {
    if (!isRecord(value)) return {}
    if ('$reply' in value) return this.#handleReply(value)
    if ('$ended' in value) return this.#handleEnded(value)
    const call = '$to' in value &&
      (this.#joins.get(String(value.$to)) ?? this.#findPending(value.$to))
    if (call) return this.#handleOwnMessage(call, value)
    const joins = [...this.#joins.values()].filter(({ topics }) => topics.includes(value.$topic))
    for (const join of joins) join.row.countMessage()
    return {
      ...joins.length > 0 && { name: `${joins[0].name} message` },
      tag: joins.map(({ title }) => title).join(', ')
    }
  }

  #handleReply ({ $reply, error, topics = [] }) {
    const call = this.#findPending($reply)
    const warning = error && describeError(error)
    const outcome = error === undefined ? 'result' : 'error'
    if (call === undefined) return { name: `${outcome} reply`, warning }
    this.#pending.splice(this.#pending.indexOf(call), 1)
    clearTimeout(call.timer)
    // The server replaces an earlier join with the same ref, even if the new one fails.
    if (call.isJoin) this.#endJoin(call.ref, 'replaced')
    if (call.isJoin && error === undefined) this.#addJoin(call, topics)
    // The row of a cancelled call stays, or the next row's button would move under the pointer.
    else if (call.isStream || call.isLeft) call.row?.end(stateAfter(error))
    else call.row?.element.remove()
    const ms = Math.round(performance.now() - call.sentAt)
    const name = `${call.name} ${call.isStream && error === undefined ? 'end' : outcome}`
    return { name, tag: `${call.label} · ${ms} ms`, warning }
  }

  #handleEnded ({ $ended, error }) {
    const state = error === undefined ? 'completed' : 'revoked'
    const join = this.#endJoin($ended, state)
    const warning = error && describeError(error)
    return { name: `${join?.name ?? 'join'} ${state}`, tag: join?.label, warning }
  }

  /** Handles a frame with `$to`. */
  #handleOwnMessage (call, value) {
    if (Array.isArray(value.topics)) {
      call.topics = value.topics
      return { name: `${call.name} topics`, tag: call.label }
    }
    call.received = call.row?.countMessage()
    if (call.isStream) this.#scheduleAck(call)
    return { name: `${call.name} message`, tag: call.label }
  }

  /** Acknowledges when half of the window is used. A stream without a window needs no `$ack`. */
  #scheduleAck (stream) {
    const isDue = stream.received - stream.acknowledged >= stream.window / 2
    if (!isDue || stream.timer !== undefined) return
    stream.timer = setTimeout(() => {
      stream.timer = undefined
      stream.acknowledged = stream.received
      this.#send('ack', { $ack: stream.ref, count: stream.received })
    }, ACK_DELAY_MS)
  }

  /** Ends all joins, and returns the names of the calls that will get no reply. */
  closed () {
    for (const ref of [...this.#joins.keys()]) this.#endJoin(ref, 'disconnected')
    const unanswered = this.#pending.splice(0)
    for (const { timer, row } of unanswered) {
      clearTimeout(timer)
      row?.end('disconnected')
    }
    return unanswered.map(({ title }) => title)
  }

  // ── the list

  #findPending (ref) {
    return this.#pending.find((call) => call.ref === ref)
  }

  #list (call, state) {
    call.row ??= new CallRow(call, () => this.#send('leave', { $leave: call.ref }))
    call.row.start(state)
    this.element.prepend(call.row.element)
  }

  #addJoin (call, topics) {
    call.topics = topics
    this.#list(call, 'joined')
    this.#joins.set(String(call.ref), call)
    // Its `$leave` has crossed the reply, so the server ends it without a further frame.
    if (call.isLeft) this.#endJoin(call.ref, 'left')
  }

  /** Returns the join that has ended, or undefined if there was none with this ref. */
  #endJoin (ref, state) {
    const join = this.#joins.get(String(ref))
    this.#joins.delete(String(ref))
    join?.row.end(state)
    return join
  }
}

/** True for the call of a procedure. */
export function isCall (message) {
  return message['x-procedure-kind'] !== undefined
}

/**
 * Adds a ref to the JSON of a call that has none. The ref is random, because handlers may use
 * it as an idempotency key.
 */
export function withRef (text) {
  const value = parse(text)?.value
  if (!isRecord(value) || (value.ref ?? '') !== '') return text
  const [random] = crypto.getRandomValues(new BigUint64Array(1))
  // If the text has an empty ref, this later property overrides it.
  return appendField(text, 'ref', random.toString(36))
}

/** Returns the state of a call after its reply. */
function stateAfter (error) {
  if (error === undefined) return 'completed'
  return error.statusCode === CANCELLED ? 'cancelled' : 'failed'
}

function describeError ({ statusCode, code, message }) {
  return message === code ? `${statusCode} ${code}` : `${statusCode} ${code}: ${message}`
}
