// The script of the page in `browser-scenarios.ts`, which calls the exports as `page.NAME()`.
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { openLibraryLink } from './library-link.ts'
import { Traffic, type Pattern, type Report } from './traffic.ts'

declare function addEventListener (type: LeaveEvent, listener: () => void): void

export type LeaveEvent = 'beforeunload' | 'pagehide'
export type Transport = 'WebSocket' | 'long polling'

const FRAME_MS = 16
const RENDER_MS = 8

const clients: Traffic[] = []

/** Connects default clients. Their calls have a timeout that a slow machine does not reach. */
export async function open (url: string, transport: Transport, count: number): Promise<void> {
  for (let client = 0; client < count; client++) {
    clients.push(new Traffic(client, openLibraryLink(url, {
      ...transport === 'long polling' && { WebSocket: PollingWebSocket },
      callTimeoutMs: 120_000
    })))
  }
  await Promise.all(clients.map(({ link }) => link.sync()))
}

/** Sends from a busy page, which learns of a close frame later than its browser. */
export function start (pattern: Pattern): void {
  setInterval(render, FRAME_MS)
  for (const [index, client] of clients.entries()) {
    client.start(pattern, pattern.intervalMs * index / clients.length)
  }
}

export function finish (): Promise<Report[]> {
  return Promise.all(clients.map((client) => client.finish()))
}

/** Sends a one-way message with the first client. */
export function send (): { result: string, n: number } {
  const client = clients[0]!
  return { result: client.send(), n: client.report.count }
}

export function sendAt (event: LeaveEvent): void {
  addEventListener(event, () => { send() })
}

function render (): void {
  const end = performance.now() + RENDER_MS
  while (performance.now() < end);
}
