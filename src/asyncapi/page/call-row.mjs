import { h } from './dom.mjs'

/** Shows a join, a stream or a slow call above the log, with a button to leave or cancel it. */
export class CallRow {
  #title
  #status = h('span.status')
  #button
  #received = 0

  /** `stop` is the action of the button. */
  constructor ({ title, summary }, stop) {
    this.#title = title
    this.#button = h('button', { type: 'button', click: stop })
    this.element = h('li',
      h('strong', { title }, title),
      h('code.quiet', { title: summary }, summary),
      this.#status,
      this.#button)
  }

  /** Shows that it is `running` or `joined`. */
  start (state) {
    const action = state === 'joined' ? 'Leave' : 'Cancel'
    this.#setState(state)
    this.#button.textContent = action
    this.#button.setAttribute('aria-label', `${action} ${this.#title}`)
  }

  /** Counts a message, and returns how many there have been. */
  countMessage () {
    this.#status.textContent = `${++this.#received} received`
    return this.#received
  }

  end (state) {
    this.#setState(state)
    this.#button.remove()
  }

  #setState (state) {
    this.element.dataset.state = state
    this.#status.textContent = state
  }
}
