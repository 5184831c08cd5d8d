/**
 * The document, indexed for the page. Each channel lists its messages by direction, in `receive`
 * and `send`. The replies to a request are listed with that request instead.
 * The generator's keys need no escaping, so references are split without decoding.
 */
export class Model {
  constructor (document) {
    const { channels = {}, operations = {}, components = {} } = document
    this.document = document
    this.schemas = Object.entries(components.schemas ?? {})
    const byId = new Map(Object.entries(channels).map(([id, channel]) =>
      [id, { id, receive: [], send: [], security: [], ...channel }]))
    for (const operation of Object.values(operations)) {
      this.#addOperation(operation, byId.get(nameOf(operation.channel)))
    }
    this.channels = [...byId.values()]
  }

  /** Follows references, and returns the schema. An unknown target gives an empty schema. */
  resolve (schema) {
    let current = schema
    for (let i = 0; i < 100 && typeof current?.$ref === 'string'; i++) {
      current = this.#at(current.$ref)
    }
    return current ?? {}
  }

  #addOperation ({ action, messages, reply, security = [], description }, channel) {
    const list = (references, direction) => references.map(nameOf).map((key) => {
      const { title, ...message } = channel.messages[key]
      // Omit a title that only repeats the name.
      return { key, action: direction, ...message, ...title !== message.name && { title } }
    })
    const replies = reply?.messages ?? []
    if (action === 'send') {
      channel.send.push(...list(messages, 'send'))
      // These are answers to `ws.ask`, which the user must be able to send from the console.
      channel.receive.push(...list(replies, 'receive'))
    } else {
      channel.receive.push(...list(messages, 'receive')
        .map((message) => ({ ...message, replies: list(replies, 'send') })))
    }
    channel.security = security.map((scheme) => this.#resolveSecurity(scheme))
    channel.securityNote = description
  }

  #resolveSecurity (scheme) {
    return scheme.$ref === undefined
      ? scheme
      : { name: nameOf(scheme), ...this.#at(scheme.$ref) }
  }

  #at (reference) {
    return reference.split('/').slice(1).reduce((value, key) => value?.[key], this.document)
  }
}

export function isObject (value) {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns the last segment of a reference. */
export function nameOf ({ $ref }) {
  return $ref.split('/').at(-1)
}
