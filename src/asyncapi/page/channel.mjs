import { isCall } from './calls.mjs'
import { Console } from './console.mjs'
import { withDates } from './dates.mjs'
import { disclosure, h, hashOf, inline, prose } from './dom.mjs'
import { sample } from './sample.mjs'
import { showSchema } from './schema.mjs'

/**
 * Renders a channel's description and its console. On narrow screens they are two tabs.
 * `reveal` scrolls to the message with a key, and suggests it to the console.
 */
export function channelView (channel, model) {
  const channelConsole = new Console(channel, model)
  const select = (name) => { view.dataset.tab = name }
  const tab = (name, text) =>
    h('button', { type: 'button', 'data-for': name, click: () => select(name) }, text)
  const tryIt = (key) => {
    select('console')
    channelConsole.choose(key)
  }
  const show = (message) => messageView(message, channel, model, tryIt)
  const { address, title, tags, description, receive, send } = channel
  const hasReplies = receive.some(({ replies }) => replies?.length > 0)
  const view = h('article.channel', { 'data-tab': 'about' },
    h('div.tabs', { role: 'group', 'aria-label': 'View' },
      tab('about', 'Description'),
      tab('console', 'Console')),
    h('div.about-channel',
      h('h1', h('code', address)),
      title && h('p.lead', title),
      tags && h('p', tags.map((tag) => h('span.tag', { title: tag.description }, tag.name))),
      prose(description),
      handshake(channel, model),
      h('section',
        h('h2', 'Client to server'),
        receive.map(show),
        receive.length === 0 && h('p.quiet', 'This route accepts no messages.')),
      h('section',
        h('h2', 'Server to client'),
        send.map(show),
        send.length === 0 && h('p.quiet', hasReplies
          ? 'This route sends only the replies listed above.'
          : 'This route sends no messages.'))),
    channelConsole.element)
  const reveal = (key) => {
    const message = [...view.querySelectorAll('[data-key]')]
      .find(({ dataset }) => dataset.key === key)
    if (message === undefined) return
    message.open = true
    select('about')
    message.scrollIntoView({ block: 'start' })
    if (message.dataset.action === 'receive') channelConsole.suggest(key)
  }
  return { element: view, reveal }
}

/** Renders the path parameters, query, headers and security of the upgrade request. */
function handshake ({ parameters = {}, bindings: { ws }, security, securityNote }, model) {
  const path = {
    properties: Object.fromEntries(Object.entries(parameters).map(([name, parameter]) =>
      [name, { type: 'string', ...parameter['x-schema'], description: parameter.description }])),
    required: Object.keys(parameters).filter((name) => parameters[name]['x-optional'] !== true)
  }
  return [
    ...Object.entries({ Path: path, Query: ws.query, Headers: ws.headers }).map(([title, schema]) =>
      Object.keys(schema?.properties ?? {}).length > 0 &&
        h('section', h('h2', title), showSchema(schema, model))),
    security.length > 0 && h('section',
      h('h2', 'Security'),
      prose(securityNote),
      h('ul.plain', security.map(({ name, type, description, scopes, ...more }) =>
        h('li',
          h('strong', name ?? type),
          ` ${[type, more.in, more.scheme].filter(Boolean).join(', ')}`,
          scopes && ` (${scopes.join(', ')})`,
          description && h('span.about', inline(description))))))
  ]
}

function messageView (message, channel, model, tryIt) {
  const { key, action, name, title, summary, description = '', deprecated } = message
  const view = disclosure('details.message', [
    h('code', name),
    isCall(message) && h('span.tag', message['x-procedure-kind']),
    h('span.quiet', inline(title ?? summary ?? description.split('\n')[0])),
    deprecated && h('span.warning', 'deprecated')
  ], () => messageContent(message, model, h('div.actions',
    h('a', { href: hashOf('channels', channel.id, key) }, 'Link'),
    action === 'receive' && h('button', { type: 'button', click: () => tryIt(key) }, 'Try it'))))
  Object.assign(view.dataset, { key, action })
  return view
}

function messageContent ({ description, contentType, payload, examples, ...rest }, model, actions) {
  const isJson = /json/.test(contentType)
  const shown = examples ?? (isJson ? [{ payload: generateExample(payload, model) }] : [])
  return h('div',
    actions,
    prose(description),
    h('p.quiet', contentType, rest['x-opcode'] === 'binary' && ', binary frames'),
    showSchema(payload, model),
    shown.map((example) => h('figure',
      h('figcaption', examples ? 'Example' : 'Generated example'),
      h('pre', isJson || typeof example.payload !== 'string'
        ? JSON.stringify(example.payload, null, 2)
        : example.payload))),
    rest.replies?.map((reply) => disclosure('details.message.reply', [
      h('code', reply.name),
      h('span.quiet', reply.summary)
    ], () => messageContent(reply, model))))
}

function generateExample (schema, model) {
  return JSON.parse(withDates(JSON.stringify(sample(schema, model)), schema, model))
}
