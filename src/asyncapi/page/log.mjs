import { h } from './dom.mjs'

const MAX_ENTRIES = 300
const MAX_TEXT = 20_000
/** The log follows new entries while it is scrolled this close to its end. */
const NEAR_END_PX = 40

const ARROWS = { up: ['↑', 'sent'], down: ['↓', 'received'], note: ['•', 'connection'] }

/**
 * The messages and events of a connection, newest last. It keeps the last MAX_ENTRIES entries, and
 * MAX_TEXT characters of each.
 */
export class Log {
  #list = h('ol.log', { 'aria-label': 'Message log', tabindex: '0' })
  #count = h('span.quiet', { 'aria-live': 'polite' })
  #pending = []
  #counts
  #isFollowing = true
  #lastScrollTop = 0

  constructor () {
    this.element = h('section.traffic',
      h('div.actions',
        this.#count,
        h('button', { type: 'button', click: () => this.#clear() }, 'Clear')),
      this.#list)
    this.#list.addEventListener('scroll', () => this.#handleScroll())
    // The row of a join or a stream takes its room from the log.
    new ResizeObserver(() => this.#follow()).observe(this.#list)
    this.#clear()
  }

  /**
   * Adds an entry. `describe` returns its name, tag, text, size and warning. It is called only when
   * the entry is rendered, so a flood of messages is not validated and formatted in vain.
   */
  add (direction, describe) {
    this.#counts[direction]++
    this.#pending.push({ direction, describe, at: new Date() })
    if (this.#pending.length === 1) requestAnimationFrame(() => this.#render())
    if (this.#pending.length > MAX_ENTRIES) this.#pending.splice(1, 1)
  }

  #clear () {
    this.#pending = []
    this.#counts = { up: 0, down: 0, note: 0 }
    this.#isFollowing = true
    this.#list.replaceChildren()
    this.#count.textContent = 'No messages yet'
  }

  /** Renders the pending entries, at most once per animation frame. */
  #render () {
    const list = this.#list
    list.append(...this.#pending.map(entryOf))
    this.#pending = []
    while (list.childElementCount > MAX_ENTRIES) list.firstElementChild.remove()
    this.#follow()
    this.#count.textContent = `${this.#counts.up} sent, ${this.#counts.down} received`
  }

  /** Only scrolling up stops the following, because a resize moves the end too. */
  #handleScroll () {
    const { scrollHeight, scrollTop, clientHeight } = this.#list
    if (scrollHeight - scrollTop - clientHeight < NEAR_END_PX) this.#isFollowing = true
    else if (scrollTop < this.#lastScrollTop) this.#isFollowing = false
    this.#lastScrollTop = scrollTop
  }

  #follow () {
    if (!this.#isFollowing) return
    this.#list.scrollTop = this.#list.scrollHeight
    this.#lastScrollTop = this.#list.scrollTop
  }
}

function entryOf ({ direction, describe, at }) {
  const { name, tag, text, bytes, warning } = describe()
  const [arrow, title] = ARROWS[direction]
  // Local time, with milliseconds.
  const time = new Date(at - at.getTimezoneOffset() * 60_000).toISOString().slice(11, 23)
  return h('li', { 'data-direction': direction },
    h('div.head',
      h('time', { datetime: at.toISOString() }, time),
      h('span.arrow', { title }, arrow),
      h('strong', name),
      tag && h('span.tag', tag),
      bytes !== undefined && h('span.quiet', `${bytes} B`)),
    warning && h('p.warning', warning),
    text !== undefined && h('pre', text.length <= MAX_TEXT
      ? text
      : `${text.slice(0, MAX_TEXT)}… (${text.length} characters)`))
}
