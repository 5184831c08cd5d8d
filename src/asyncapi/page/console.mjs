import { CallTracker, isCall, withRef } from './calls.mjs'
import { check } from './check.mjs'
import { withDates } from './dates.mjs'
import { h, inline } from './dom.mjs'
import { createForm } from './form.mjs'
import { Log } from './log.mjs'
import { USER_PROTOCOL } from './login.mjs'
import { isRecord } from './model.mjs'
import { parse, parseBytes, show } from './payload.mjs'
import { sample } from './sample.mjs'

const CLOSE_CODES = {
  1000: 'normal',
  1001: 'going away',
  1002: 'protocol error',
  1003: 'unsupported data',
  1005: 'no code',
  1006: 'connection lost',
  1007: 'invalid payload',
  1008: 'policy violation',
  1009: 'message too big',
  1011: 'internal error',
  1012: 'service restart',
  1013: 'try again later'
}

const STATE_LABELS = {
  closed: 'disconnected',
  connecting: 'connecting',
  connected: 'connected',
  closing: 'disconnecting'
}

/** Connects to a channel, sends messages from the editor, and shows received messages. */
export class Console {
  #channel
  #model
  #form
  #socket
  #log = new Log()
  /** Undefined unless the channel has procedures. */
  #calls
  #state = h('output.state')
  // Two buttons, because a second click or Enter on a toggle would undo the first.
  #connectButton = h('button.primary', { type: 'submit' }, 'Connect')
  #disconnectButton = h('button', { type: 'button', click: () => this.#close() }, 'Disconnect')
  #picker = h('select', { 'aria-label': 'Message to send', change: () => this.#fill(0) })
  #editor = h('textarea', {
    'aria-label': 'Message',
    rows: '6',
    spellcheck: 'false',
    autocomplete: 'off',
    autocapitalize: 'off',
    input: () => {
      this.#isEdited = true
      this.#validate()
    },
    keydown: (event) => {
      if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return
      event.preventDefault()
      this.#sendMessage()
    }
  })

  /** The description of the selected procedure. */
  #about = h('p.quiet')
  #verdict = h('p.verdict', { 'aria-live': 'polite' })
  #sendButton = h('button.primary', {
    type: 'button',
    title: 'Ctrl + Enter',
    click: () => this.#sendMessage()
  })

  /** The index of the example that the reset button puts into the editor. */
  #nextExample = 0
  /** True if the editor has changes that have not been sent. */
  #isEdited = false

  constructor (channel, model) {
    this.#channel = channel
    this.#model = model
    this.#form = createForm(channel, model)
    if (channel.receive.some(isCall)) {
      this.#calls = new CallTracker((key, value) => {
        this.#send(channel.receive.find((message) => message.key === key), JSON.stringify(value))
      })
    }
    this.#picker.append(...channel.receive.map((message) =>
      h('option', { value: message.key }, labelOf(message))))
    const submit = (event) => {
      event.preventDefault()
      this.#open()
    }
    const fill = () => this.#fill(this.#nextExample)
    this.element = h('section.console', { 'aria-label': 'Console' },
      h('h2', 'Console', this.#state),
      h('form', { submit },
        this.#form.element,
        h('div.buttons', this.#connectButton, this.#disconnectButton)),
      channel.receive.length > 0 && h('div.composer',
        h('div.actions',
          this.#picker,
          h('button', { type: 'button', click: fill }, 'Reset')),
        this.#about,
        this.#editor,
        this.#verdict,
        this.#sendButton),
      this.#calls?.element,
      this.#log.element)
    this.#setState('closed')
    if (channel.receive.length > 0) this.#fill(0)
  }

  /** Selects a message by its key, and puts its example into the editor. */
  choose (key) {
    this.#picker.value = key
    this.#fill(0)
    this.#editor.focus()
  }

  /** Selects a message by its key, unless that would discard unsent changes. */
  suggest (key) {
    if (this.#isEdited || key === this.#picker.value) return
    this.#picker.value = key
    this.#fill(0)
  }

  // ── the connection

  #open () {
    const { url, protocols } = this.#form.read()
    let socket
    try {
      socket = new WebSocket(url, protocols)
    } catch (error) {
      this.#note('connection failed', error.message)
      return
    }
    socket.binaryType = 'arraybuffer'
    this.#socket = socket
    this.#calls?.reset()
    this.#setState('connecting')
    let hasOpened = false
    socket.addEventListener('open', () => {
      hasOpened = true
      this.#setState('connected')
      const hasProtocol = socket.protocol !== '' && !socket.protocol.startsWith(USER_PROTOCOL)
      this.#note('connected', hasProtocol ? `${url}\nsubprotocol ${socket.protocol}` : url)
    })
    socket.addEventListener('message', ({ data }) => this.#receive(data))
    socket.addEventListener('close', ({ code, reason }) => {
      if (hasOpened) {
        this.#note(`closed ${code} ${CLOSE_CODES[code] ?? ''}`.trim(), reason || undefined)
      } else if (this.#state.dataset.state === 'closing') {
        this.#note('connection cancelled')
      } else {
        this.#note('connection failed', 'The server rejected the upgrade or is unreachable. ' +
          'Browsers hide the reason: check the path parameters, the query and your credentials.')
      }
      const unanswered = this.#calls?.closed() ?? []
      if (unanswered.length > 0) this.#note('no reply', unanswered.join(', '))
      this.#socket = undefined
      this.#setState('closed')
    })
  }

  #close () {
    this.#setState('closing')
    this.#socket.close(1000)
  }

  #setState (state) {
    this.#state.dataset.state = state
    this.#state.textContent = STATE_LABELS[state]
    this.#connectButton.disabled = state !== 'closed'
    this.#disconnectButton.disabled = state === 'closed' || state === 'closing'
    this.#sendButton.disabled = state !== 'connected'
    this.#form.element.disabled = state !== 'closed'
  }

  #note (name, text) {
    this.#log.add('note', () => ({ name, text }))
  }

  #receive (data) {
    // The tracker must see every message, including those that the log skips during a flood.
    const value = parseData(data)?.value
    const tracked = this.#calls?.received(value) ?? {}
    if (isRecord(value) && value.ref !== undefined) this.#prepareAnswer(value)
    this.#log.add('down', () => ({
      ...describe(data),
      ...tracked.name === undefined && this.#identify(data),
      ...tracked
    }))
  }

  /**
   * Puts the answer to a question of `ws.ask` into the editor, with the ref of the question. It
   * keeps an answer that the user has prepared, and never replaces another unsent edit.
   */
  #prepareAnswer (question) {
    const answer = this.#channel.receive.find(isAnswer)
    if (answer === undefined || !isJson(answer)) return
    if (!isAnswer(this.#message)) {
      if (this.#isEdited) return
      this.#picker.value = answer.key
      this.#fill(0)
    }
    const prepared = parse(this.#editor.value)?.value
    if (!isRecord(prepared)) return
    this.#editor.value = JSON.stringify({ ...prepared, ref: question.ref }, null, 2)
    this.#isEdited = true
    this.#validate()
  }

  /** Names a received message after the first documented message whose schema it matches. */
  #identify (data) {
    const parsed = parseData(data)
    const known = parsed === undefined ? [] : this.#channel.send.filter(isJson)
    const found = known.find((message) => this.#matches(message, parsed.value))
    return {
      name: found?.name ?? (typeof data === 'string' ? 'text' : 'binary'),
      warning: known.length > 0 && found === undefined && 'Does not match any documented message'
    }
  }

  #matches ({ payload }, value) {
    return check(payload, value, this.#model).length === 0
  }

  // ── sending

  get #message () {
    return this.#channel.receive.find(({ key }) => key === this.#picker.value)
  }

  /** Fills the editor with an example, or with a sample of the schema. */
  #fill (index) {
    const message = this.#message
    const generate = () => isJson(message) ? sample(schemaToFill(message), this.#model) : ''
    const examples = message.examples ?? [{ payload: generate() }]
    const { payload } = examples[index % examples.length]
    this.#nextExample = index + 1
    this.#isEdited = false
    this.#about.replaceChildren(...isCall(message) ? inline(message.description ?? '') : [])
    this.#editor.value = isJson(message) ? JSON.stringify(payload, null, 2) : String(payload)
    this.#editor.placeholder = isBinary(message) ? 'Hexadecimal bytes, such as 00 ff' : ''
    this.#validate()
  }

  #validate () {
    const problem = this.#findProblem()
    this.#verdict.textContent = problem ?? 'Valid'
    this.#verdict.dataset.valid = String(problem === undefined)
    this.#editor.setAttribute('aria-invalid', String(problem !== undefined))
    this.#sendButton.textContent = problem === undefined ? 'Send' : 'Send anyway'
  }

  #findProblem () {
    const text = this.#editor.value
    const message = this.#findEdited(text) ?? this.#message
    if (isBinary(message)) {
      return parseBytes(text) ? undefined : 'Enter an even number of hexadecimal digits'
    }
    const parsed = isJson(message) ? parse(text) : { value: text }
    if (parsed === undefined) return 'Invalid JSON'
    const problems = check(message.payload, parsed.value, this.#model)
    return problems.length === 0 ? undefined : problems.slice(0, 3).join('; ')
  }

  #sendMessage () {
    const text = this.#editor.value
    const selected = this.#message
    this.#isEdited = false
    if (isBinary(selected)) return this.#send(selected, parseBytes(text) ?? text)
    const message = this.#findEdited(text) ?? selected
    if (!isCall(message) || !isJson(message)) return this.#send(message, text)
    this.#send(message, withRef(withDates(text, message.payload, this.#model)))
  }

  /** Finds the editor's message, which the user may have changed to another call or message. */
  #findEdited (text) {
    const parsed = parse(text)
    if (this.#calls === undefined || parsed === undefined) return undefined
    const call = this.#channel.receive
      .find((message) => isCall(message) && message.name === parsed.value?.$call)
    if (call !== undefined) return call
    const matching = [this.#message, ...this.#channel.receive]
      .filter((message) => isJson(message) && this.#matches(message, parsed.value))
    // With `typed()`, a catch-all message matches `$leave` too.
    return matching.find((message) => message['x-role'] !== undefined) ?? matching[0]
  }

  #send (message, data) {
    if (this.#socket?.readyState !== WebSocket.OPEN) return
    this.#socket.send(data)
    const tracked = this.#calls?.sent(message, parseData(data)?.value)
    this.#log.add('up', () => ({ name: message.name, ...describe(data), ...tracked }))
  }
}

function labelOf ({ name, title, 'x-procedure-kind': kind }) {
  const about = title ?? kind
  return about ? `${name} — ${about}` : name
}

/** The sample of a call shows its input even if that is optional. */
function schemaToFill (message) {
  const { payload } = message
  if (!isCall(message) || payload.properties.input === undefined) return payload
  return { ...payload, required: [...payload.required, 'input'] }
}

function parseData (data) {
  return typeof data === 'string' ? parse(data) : undefined
}

function describe (data) {
  return { text: show(data), bytes: new Blob([data]).size }
}

function isAnswer ({ key }) {
  return key.startsWith('answer.')
}

function isJson (message) {
  return !isBinary(message) && /json/.test(message.contentType)
}

function isBinary (message) {
  return message['x-opcode'] === 'binary'
}
