/**
 * Creates an element: `h('a.link', { href: '#/' }, 'text', child)`. A plain object sets
 * attributes, and its functions become event listeners. Strings become text nodes, never markup.
 */
export function h (name, ...parts) {
  const [tag, ...classes] = name.split('.')
  const element = document.createElement(tag)
  element.classList.add(...classes)
  for (const part of parts.flat(Infinity)) {
    if (part?.constructor === Object) setAttributes(element, part)
    else if (part !== undefined && part !== null && part !== false) element.append(part)
  }
  return element
}

function setAttributes (element, attributes) {
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(key, value)
    else if (value !== false && value !== undefined && value !== null) {
      element.setAttribute(key, value === true ? '' : String(value))
    }
  }
}

/**
 * Creates a `details` element that renders its content when it is first opened, because a document
 * can have hundreds of messages, and recursive schemas.
 */
export function disclosure (name, summary, createContent) {
  const details = h(name, h('summary', summary))
  details.addEventListener('toggle', () => details.append(createContent()), { once: true })
  return details
}

/** Renders a description as paragraphs. The only Markdown it supports is inline code. */
export function prose (text) {
  const paragraphs = typeof text === 'string' ? text.trim().split(/\n\s*\n/) : []
  return paragraphs.filter(Boolean).map((paragraph) => h('p', inline(paragraph)))
}

/** Renders one line, with the text between backticks as code. */
export function inline (text) {
  return text
    .split(/(`[^`\n]+`)/)
    .map((part) => (/^`.+`$/.test(part) ? h('code', part.slice(1, -1)) : part))
}

/** Links only to http and https URLs, because a `javascript:` URL would run code. */
export function externalLink (text, url) {
  return /^https?:\/\//i.test(url)
    ? h('a', { href: url, rel: 'noreferrer noopener' }, text ?? url)
    : h('span', text ?? url)
}

/** Returns the URL hash of a channel, message or schema. The document's keys need no escaping. */
export function hashOf (...path) {
  return `#/${path.join('/')}`
}
