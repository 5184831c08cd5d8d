/**
 * The document, indexed for the page. Each channel lists its messages by direction, in `receive`
 * and `send`. The generator's keys need no escaping, so references are split without decoding.
 */
export class Model {
  constructor (document) {
    const { channels = {}, operations = {}, components = {} } = document
    this.document = document
    this.schemas = Object.entries(components.schemas ?? {})
    const byId = new Map(Object.entries(channels).map(([id, channel]) =>
      [id, { id, receive: [], send: [], security: [], ...channel }]))
    for (const { action, channel, messages, reply, security = [], description } of
      Object.values(operations)) {
      const owner = byId.get(nameOf(channel))
      const list = (references = [], by = action) => references.map(nameOf).map((key) => {
        const { title, ...message } = owner.messages[key]
        // Omit a title that only repeats the name.
        return { key, action: by, ...message, ...title !== message.name && { title } }
      })
      owner[action] = list(messages)
      // The client sends answers, too.
      owner.receive = owner.receive.concat(list(reply?.messages, 'receive'))
      owner.security = security.map((scheme) => this.#resolveSecurity(scheme))
      owner.securityNote = description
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
