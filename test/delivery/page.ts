// The script of the page in `browser-scenario.ts`, which calls the exports as `page.NAME()`.
import { connect, type Client, type LostReason } from '../../src/client/index.ts'

let client: Client<{ send: any, receive: any }>
let socketUrl = ''
const sockets: WebSocket[] = []
const dropped: number[] = []
const lost: Array<[number, LostReason]> = []

class RecordedWebSocket extends WebSocket {
  constructor (url: string | URL) {
    super(url)
    sockets.push(this)
  }
}

/** Sets the URL for the next attempts, as a load balancer would choose a node. */
export function useNode (url: string): void { socketUrl = url }

export function open (): void {
  client = connect(() => socketUrl, {
    WebSocket: RecordedWebSocket,
    maxWaitMs: 20,
    onDrop: ({ n }) => dropped.push(n),
    onLost: ({ n }, reason) => lost.push([n, reason])
  })
}

export function send (jobs: readonly object[]): void {
  for (const job of jobs) client.send(job)
}

export function sendAndClose (jobs: readonly object[]): void {
  send(jobs)
  client.close(4000, 'end of shift')
}

export function read () {
  const { extensions, readyState } = sockets.at(-1) ?? {}
  return { dropped, lost, extensions, isClosed: readyState === WebSocket.CLOSED }
}
