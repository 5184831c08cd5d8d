import { channelView } from './channel.mjs'
import { h, hashOf, externalLink, prose } from './dom.mjs'
import { listedMessagesOf, Model } from './model.mjs'
import { showSchema } from './schema.mjs'

const byId = (id) => document.getElementById(id)

/** Loads the document and renders the channel or schema that the URL hash names. */
async function start () {
  const response = await fetch(new URL('json', import.meta.url))
  if (!response.ok) throw new Error(`The document could not be loaded: ${response.status}`)
  const model = new Model(await response.json())
  const { title, version } = model.document.info
  document.title = title
  byId('title').textContent = title
  byId('version').textContent = version
  const views = new Map()
  const show = () => {
    showHash(model, views)
    markCurrent()
    setMenu(false)
  }
  listenToSearch(model)
  listenToKeys()
  addEventListener('hashchange', () => {
    show()
    byId('main').focus({ preventScroll: true })
  })
  // A link to the current hash fires no `hashchange`, but the console may have moved on since.
  byId('results').addEventListener('click', ({ target }) => {
    if (target.getAttribute('href') === location.hash) show()
  })
  show()
}

function showHash (model, views) {
  const [, kind, id, key] = location.hash.split('/')
  const main = byId('main')
  scrollTo(0, 0)
  const channel = kind === 'channels' && model.channels.find((channel) => channel.id === id)
  if (!channel) {
    const schema = kind === 'schemas' && model.schemas.find(([name]) => name === id)
    main.replaceChildren(schema ? schemaView(schema, model) : overview(model))
    return
  }
  // Views are cached, so that a connection stays open while the user visits another view.
  if (!views.has(id)) views.set(id, channelView(channel, model))
  const view = views.get(id)
  main.replaceChildren(view.element)
  view.reveal(key)
}

function overview ({ document: { info, servers = {} }, channels, schemas }) {
  const { contact, license, termsOfService, externalDocs } = info
  return h('article',
    h('h1', info.title),
    prose(info.description),
    h('p.quiet.links',
      contact && externalLink(contact.name ?? contact.email, contact.url),
      license && externalLink(license.name, license.url),
      termsOfService && externalLink('Terms of service', termsOfService),
      externalDocs && externalLink(externalDocs.description, externalDocs.url)),
    h('h2', 'Channels'),
    channels.length === 0 && h('p.quiet', 'The document has no WebSocket routes.'),
    h('div.cards', channels.map(({ id, address, title, receive, send }) =>
      h('a.card', { href: hashOf('channels', id) },
        h('code', address),
        title && h('strong', title),
        h('span.quiet', `Messages: ${receive.length} client, ${send.length} server`)))),
    Object.keys(servers).length > 0 && h('h2', 'Servers'),
    Object.entries(servers).map(([name, server]) =>
      h('section',
        h('h3', server.title ?? name),
        h('p', h('code', `${server.protocol}://${server.host}${server.pathname ?? ''}`)),
        prose(server.summary),
        prose(server.description))),
    schemas.length > 0 && h('h2', 'Schemas'),
    h('ul.plain', schemas.map(([name]) =>
      h('li', h('a', { href: hashOf('schemas', name) }, name)))))
}

function schemaView ([name, schema], model) {
  return h('article',
    h('p.quiet', 'Schema'),
    h('h1', name),
    showSchema(schema, model),
    h('h2', 'JSON Schema'),
    h('pre', JSON.stringify(schema, null, 2)))
}

// ── the menu

function listenToSearch (model) {
  const search = byId('search')
  const groups = model.channels.map(({ id, address, title, description, tags = [], ...sides }) => ({
    text: [address, title, description, ...tags.map(({ name }) => name)].join(' '),
    element: h('div.group', h('a.address', { href: hashOf('channels', id) }, address)),
    children: listedMessagesOf(sides).map((message) => ({
      text: [message.name, message.title, message.description, fieldsOf(message.payload)].join(' '),
      element: h('a.entry', {
        href: hashOf('channels', id, message.key),
        'data-action': message.action,
        title: message.action === 'receive' ? 'Client to server' : 'Server to client'
      }, message.name)
    }))
  }))
  if (model.schemas.length > 0) {
    groups.push({
      text: '',
      element: h('div.group', h('span.address', 'Schemas')),
      children: model.schemas.map(([name, schema]) => ({
        text: `${name} ${fieldsOf(schema)}`,
        element: h('a.entry', { href: hashOf('schemas', name) }, name)
      }))
    })
  }
  function fieldsOf (schema) {
    return Object.keys(model.resolve(schema).properties ?? {}).join(' ')
  }
  const update = () => {
    const words = search.value.toLowerCase().split(/\s+/)
    const matches = ({ text }) => words.every((word) => text.toLowerCase().includes(word))
    const found = groups.flatMap((group) => {
      const children = matches(group) ? group.children : group.children.filter(matches)
      return matches(group) || children.length > 0
        ? [group.element, h('ul', children.map(({ element }) => h('li', element)))]
        : []
    })
    byId('results').replaceChildren(
      ...found.length > 0 ? found : [h('p.quiet', 'No results.')])
    markCurrent()
  }
  search.addEventListener('input', update)
  update()
}

/** Marks the link to the current view. */
function markCurrent () {
  for (const anchor of byId('nav').querySelectorAll('a')) {
    anchor.ariaCurrent = anchor.getAttribute('href') === location.hash ? 'page' : null
  }
}

function listenToKeys () {
  addEventListener('keydown', (event) => {
    const typing =
      event.target instanceof Element && event.target.matches('input, textarea, select')
    if (event.key === '/' && !typing && !event.ctrlKey && !event.metaKey) {
      event.preventDefault()
      setMenu(true)
    } else if (event.key === 'Escape') setMenu(false)
  })
  byId('nav').addEventListener('keydown', (event) => {
    const links = [...byId('results').querySelectorAll('a')]
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step !== undefined) {
      event.preventDefault()
      const next = links.indexOf(document.activeElement) + step
      if (next < 0) byId('search').focus()
      else links[next]?.focus()
    } else if (event.key === 'Enter' && event.target === byId('search')) links[0]?.click()
  })
  byId('menu').addEventListener('click', () => {
    setMenu(!document.body.classList.contains('menu'))
  })
}

function setMenu (isOpen) {
  document.body.classList.toggle('menu', isOpen)
  byId('menu').setAttribute('aria-expanded', String(isOpen))
  if (isOpen) byId('search').focus()
}

start().catch((error) =>
  byId('main').replaceChildren(h('p.warning', { role: 'alert' }, error.message))
)
