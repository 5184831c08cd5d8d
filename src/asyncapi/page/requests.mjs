import { h } from './dom.mjs'
import { isObject } from './model.mjs'
import { parse } from './payload.mjs'

/**
 * Follows the requests and joins of the console's connection: matches replies to requests, assigns
 * broadcasts to joins, and lists the joins with a button to leave each.
 *
 * `sent` and `received` return what the log shows about a message: a `tag`, and for the library's
 * own messages also a `name` and a `warning`.
 */
export class RequestTracker {
  element = h('ul.joins', { 'aria-label': 'Joins' })
  /** The requests that await a reply, oldest first. */
  #pending = []
  /** The active joins, by their ref as a string. */
  #joins = new Map()
  #count = 0
  #send

  /** `send` sends the text of a leave message. */
  constructor (send) {
    this.#send = send
  }

  /** Forgets the previous connection. */
  reset () {
    this.#count = 0
    this.element.replaceChildren()
  }

  /** Records a sent message. `message` is its description in the document. */
  sent (message, value) {
    if (!isObject(value)) return {}
    if (message['x-role'] === 'leave') return { tag: this.#endJoin(value.$leave, 'left')?.label }
    if (!isRequest(message)) return {}
    const { ref, since, ...fields } = value
    // The name already shows the discriminator.
    const shown = Object.values(fields).filter((field) => field !== message.name)
    const request = {
      ref: ref === undefined || ref === '' ? null : ref,
      name: message.name,
      label: `#${++this.#count}`,
      isJoin: message['x-role'] === 'join',
      summary: JSON.stringify(shown).slice(1, -1),
      sentAt: performance.now()
    }
    this.#pending.push(request)
    return { tag: request.label }
  }

  received (value) {
    if (!isObject(value)) return {}
    if ('$reply' in value) return this.#handleReply(value)
    if ('$ended' in value) {
      const join = this.#endJoin(value.$ended, 'revoked')
      const name = `${join?.name ?? 'join'} revoked`
      return { name, tag: join?.label, warning: describeError(value.error) }
    }
    const joins = [...this.#joins.values()].filter(({ topics }) => topics.includes(value.$topic))
    for (const join of joins) join.status.textContent = `${++join.received} received`
    return { tag: joins.map(({ name, label }) => `${name} ${label}`).join(', ') }
  }

  /** Ends all joins, and returns the names of the requests that will get no reply. */
  closed () {
    for (const ref of [...this.#joins.keys()]) this.#endJoin(ref, 'disconnected')
    return this.#pending.splice(0).map(({ name, label }) => `${name} ${label}`)
  }

  #handleReply ({ $reply, error, topics }) {
    const index = this.#pending.findIndex(({ ref }) => ref === $reply)
    const [request] = index < 0 ? [] : this.#pending.splice(index, 1)
    const outcome = error === undefined ? 'result' : 'error'
    const warning = error && describeError(error)
    if (request === undefined) return { name: `${outcome} reply`, warning }
    if (request.isJoin) {
      // The server replaces an earlier join with the same ref, even if the new one fails.
      this.#endJoin(request.ref, 'replaced')
      if (error === undefined) this.#addJoin(request, topics ?? [])
    }
    const ms = Math.round(performance.now() - request.sentAt)
    return { name: `${request.name} ${outcome}`, tag: `${request.label} · ${ms} ms`, warning }
  }

  #addJoin ({ ref, name, label, summary }, topics) {
    const status = h('span.status', 'joined')
    const button = h('button', {
      type: 'button',
      'aria-label': `Leave ${name} ${label}`,
      click: () => this.#send(JSON.stringify({ $leave: ref }))
    }, 'Leave')
    const row = h('li', { 'data-state': 'joined' },
      h('strong', `${name} ${label}`),
      h('code.quiet', { title: summary }, summary),
      status,
      button)
    this.element.prepend(row)
    this.#joins.set(String(ref), { name, label, topics, received: 0, row, status, button })
  }

  /** Returns the join that has ended, or undefined if there was none with this ref. */
  #endJoin (ref, state) {
    const join = this.#joins.get(String(ref))
    if (join === undefined) return undefined
    this.#joins.delete(String(ref))
    join.row.dataset.state = state
    join.status.textContent = state
    join.button.remove()
    return join
  }
}

export function isRequest (message) {
  return message['x-role'] === 'request' || message['x-role'] === 'join'
}

/**
 * Adds a ref to the JSON of a request that has none. The ref is random, because handlers may use
 * it as an idempotency key. The text is edited in place, because `JSON.parse` rounds large numbers.
 */
export function withRef (text) {
  const value = parse(text)?.value
  if (!isObject(value) || (value.ref ?? '') !== '') return text
  const [random] = crypto.getRandomValues(new BigUint64Array(1))
  const separator = Object.keys(value).length > 0 ? ',' : ''
  // If the text has an empty ref, this later property overrides it.
  return text.replace(/\s*}\s*$/, `${separator}"ref":"${random.toString(36)}"}`)
}

function describeError ({ statusCode, code, message } = {}) {
  return `${statusCode} ${code}: ${message}`
}
