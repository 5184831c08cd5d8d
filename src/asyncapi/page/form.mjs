import { h } from './dom.mjs'
import { isLoginScheme, loginProtocols } from './login.mjs'
import { nameOf } from './model.mjs'
import { sample } from './sample.mjs'
import { constraintsOf } from './schema.mjs'

/**
 * Creates the handshake form: server, path, query, subprotocol and login. `read` returns the
 * arguments for `new WebSocket`.
 */
export function createForm (channel, model) {
  const { address, parameters = {}, security, bindings: { ws } } = channel
  const { query = {}, headers = {} } = ws
  const servers = serversOf(channel, model)
  const server = createField('server', { enum: servers }, true)
  const path = Object.entries(parameters).map(([name, parameter]) => {
    const schema = model.resolve(parameter['x-schema'])
    // A wildcard may be empty.
    const isRequired = !parameter['x-optional'] && !parameter['x-wildcard']
    return { name, ...parameter, field: createField(name, schema, isRequired, schema.default) }
  })
  const queryFields = [
    ...Object.entries(query.properties ?? {}).map(([name, property]) => {
      const schema = model.resolve(property)
      const isRequired = query.required?.includes(name) === true
      const isSampled = isRequired && schema.default === undefined && schema.type !== 'string'
      const initial = isSampled ? sample(schema, model) : undefined
      return [name, createField(name, schema, isRequired, initial)]
    }),
    ...security.filter((scheme) => scheme.in === 'query')
      .map(({ name }) => [name, createField(name, {}, false)])
  ]
  const protocols = headers.properties?.['sec-websocket-protocol']?.examples ?? []
  const isProtocolRequired = headers.required?.includes('sec-websocket-protocol') === true
  const subprotocol = createField('subprotocol', { enum: protocols }, isProtocolRequired)
  const user = createField('auth.user', {}, false)
  const token = createField('auth.token', {}, false)
  const urlPreview = h('code.url', { 'aria-live': 'polite' })
  const read = () => {
    const values = queryFields
      .flatMap(([name, { read }]) => read().map((value) => [name, value]))
    const search = new URLSearchParams(values).toString().replaceAll('+', '%20')
    const pathname = path.reduce(substitute, address) || '/'
    const url = `${server.read()}${pathname}${search && `?${search}`}`
    const login = loginProtocols(user.read()[0], token.read()[0])
    return { url, protocols: [...subprotocol.read(), ...login] }
  }
  const showUrl = () => { urlPreview.textContent = read().url }
  const element = h('fieldset.fields', { input: showUrl },
    servers.length > 1 && server.element,
    path.map(({ field }) => field.element),
    queryFields.map(([, field]) => field.element),
    protocols.length > 0 && subprotocol.element,
    security.some(isLoginScheme) && [user.element, token.element],
    headerNotice(headers, security.filter((scheme) => !isLoginScheme(scheme))),
    urlPreview)
  showUrl()
  return { element, read }
}

/** Substitutes a field's value for its parameter in an address. */
function substitute (address, { name, field, ...parameter }) {
  const value = encodeURIComponent(field.read())
  if (value === '' && parameter['x-optional']) return address.replace(`/{${name}}`, '')
  return address.replace(`{${name}}`, () =>
    parameter['x-wildcard'] ? value.replaceAll('%2F', '/') : value)
}

/** Returns the URLs of this app and of the document's servers that have the channel. */
function serversOf (channel, model) {
  const names = channel.servers?.map(nameOf)
  const others = Object.entries(model.document.servers ?? {})
    .filter(([name, { protocol, host }]) =>
      /^wss?$/.test(protocol) && !host.includes('{') && names?.includes(name) !== false)
    .map(([, { protocol, host, pathname = '' }]) =>
      `${protocol}://${host}${pathname.replace(/\/$/, '')}`)
  return [...new Set([ownUrl(), ...others])]
}

/**
 * Returns the WebSocket URL of this app. If a proxy serves it under a path, that path is whatever
 * precedes the plugin's prefix in the page's URL.
 */
function ownUrl () {
  const { prefix } = document.body.dataset
  const path = location.pathname.replace(/\/$/, '')
  const before = path.endsWith(prefix) ? path.slice(0, path.length - prefix.length) : ''
  return `${location.protocol.replace('http', 'ws')}//${location.host}${before}`
}

/**
 * Creates an input, or a select if the schema lists its values. `read` returns an array, which is
 * empty for an empty field and can have several values for an array schema.
 */
function createField (name, schema, required, initial = schema.examples?.[0] ?? '') {
  const isList = [schema.type].flat().includes('array')
  const hints = [isList && 'comma-separated', constraintsOf(schema)]
  const choices =
    schema.enum ??
    ('const' in schema ? [schema.const] : schema.type === 'boolean' ? [true, false] : [])
  const control = choices.length > 0
    ? h('select', { name },
      !required && h('option', { value: '' }, '—'),
      choices.map(String).map((value) =>
        h('option', { value, selected: value === String(initial) }, value)))
    : h('input', {
      name,
      value: [initial].flat().join(','),
      required,
      placeholder: hints.filter(Boolean).join(', '),
      autocomplete: 'off',
      autocapitalize: 'off',
      spellcheck: 'false'
    })
  const element = h('label',
    h('span', h('code', name), required && h('span.required', { title: 'required' }, '*')),
    control)
  const read = () =>
    control.value === '' ? [] : isList ? control.value.split(',') : [control.value]
  return { element, read }
}

/** Lists the headers that the console cannot set. Browsers send only cookies and subprotocols. */
function headerNotice ({ properties = {} }, security) {
  const names = new Set([
    ...Object.keys(properties),
    ...security.filter(({ type }) => type === 'http').map(() => 'authorization'),
    ...security.filter((scheme) => scheme.in === 'header').map(({ name }) => name)
  ])
  names.delete('sec-websocket-protocol')
  names.delete('cookie')
  return names.size > 0 &&
    h('p.quiet', `Browsers cannot set these headers: ${[...names].join(', ')}.`)
}
