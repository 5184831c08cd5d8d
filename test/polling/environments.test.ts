// What browsers and React Native do differently from Node. `browser.long.test.ts` uses Chromium.
import t, { type Test } from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { decodeUtf8 } from '../../src/client/polling/utf8.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'
import { until } from '../helpers/until.ts'

/** Returns a page, and the bodies of the requests that would outlive it. */
function fakePage (
  t: Test, document: { hidden: boolean }
): { page: EventTarget, lastWords: () => string[] } {
  const page = new EventTarget()
  t.intercept(globalThis, 'addEventListener' as never, { value: page.addEventListener.bind(page) })
  t.intercept(globalThis, 'document' as never, { value: document })
  const fetches = t.capture(globalThis, 'fetch', fetch)
  const lastWords = (): string[] => fetches()
    .flatMap(({ args: [, init] }) => init?.keepalive ? [init.body as Uint8Array] : [])
    .map((body) => Buffer.from(body).toString('latin1'))
  return { page, lastWords }
}

/** A message, and then a close frame with 1001. */
const DRAFT_AND_CLOSE = /"draft".{6}.\xe9$/s

void t.test('a visible page can send from pagehide and visibilitychange', async (t) => {
  const document = { hidden: false }
  const { page, lastWords } = fakePage(t, document)
  const { client, opened } = dial(t, (await startPolling(t)).url('/'))
  await opened()
  page.addEventListener('pagehide', () => client.send('title'))
  page.addEventListener('visibilitychange', () => client.send('draft'))
  page.dispatchEvent(new Event('pagehide'))
  document.hidden = true
  page.dispatchEvent(new Event('visibilitychange'))
  t.match(lastWords(), [new RegExp(`"title".*${DRAFT_AND_CLOSE.source}`, 's')])
})

for (const moment of ['before', 'after']) {
  void t.test(`sends from a pagehide listener added ${moment} the page was hidden`, async (t) => {
    const document = { hidden: moment === 'after' }
    const { page, lastWords } = fakePage(t, document)
    const { client, messages, opened } = dial(t, (await startPolling(t)).url('/'))
    await opened()
    page.addEventListener('pagehide', () => client.send('draft'))
    if (document.hidden) {
      client.send('echo')
      await until(() => messages.length > 0)
    } else {
      document.hidden = true
      page.dispatchEvent(new Event('visibilitychange'))
    }
    page.dispatchEvent(new Event('pagehide'))
    t.match(lastWords(), [DRAFT_AND_CLOSE])
  })
}

void t.test('a send that waits for a free connection gets that of its own poll', async (t) => {
  const { url, http } = await startPolling(t)
  const realFetch = fetch
  const outcomes: string[] = []
  let previous: Promise<unknown> = Promise.resolve()
  t.capture(globalThis, 'fetch', (address: string, options: RequestInit) => {
    // The client of an earlier test may still be closing.
    if (address !== http('/')) return realFetch(address, options)
    const response = previous.then(() => realFetch(address, options))
    const [command] = Buffer.from(options.body as Uint8Array).toString().split(' ')
    previous = response
      .then(({ status }) => status, ({ name }: Error) => name)
      .then((outcome) => outcomes.push(`${command} ${outcome}`))
    return response
  })
  // The first receipt would complete the poll.
  const { client, messages, codes, opened } =
    dial(t, url('/'), PollingWebSocket, { handover: false })
  await opened()
  client.send('one')
  await until(() => messages.length > 0)
  t.strictSame([messages, codes], [['one'], []])
  t.strictSame(outcomes.slice(0, 3), ['open 200', 'poll AbortError', 'send 200'])
})

void t.test('carries text without TextEncoder and TextDecoder', async (t) => {
  const { url } = await startPolling(t)
  // Node loads `fetch` at its first use, and needs the classes for that.
  await fetch('data:,')
  t.intercept(globalThis, 'TextEncoder', { value: undefined })
  t.intercept(globalThis, 'TextDecoder', { value: undefined })
  const socket = new PollingWebSocket(url('/'))
  const received: unknown[] = []
  socket.onmessage = ({ data }) => received.push(data)
  await until(() => socket.readyState === 1)
  const texts = ['', '\ufeffgrüße 🌍 100% %41\n\0', 'ü'.repeat(1000)]
  for (const text of [...texts, 'a\ud800b']) socket.send(text)
  await until(() => received.length === 4)
  socket.close()
  t.strictSame(received, [...texts, 'a\ufffdb'])
})

void t.test('replaces invalid UTF-8 without TextDecoder too', async (t) => {
  t.intercept(globalThis, 'TextDecoder', { value: undefined })
  t.equal(decodeUtf8(new Uint8Array([0x61, 0xff, 0x62])), 'a\ufffdb')
})
