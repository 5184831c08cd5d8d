import { WebSocket } from 'ws'
import { z } from 'zod'
import { createProcedure, type WebsockOptions } from '../../../src/index.ts'
import { apiOf, openClient } from '../client/open-client.ts'
import { startServer, type Teardown, type TestServer } from '../server.ts'
import { findCodeBlock } from './pages.ts'
import { runCode } from './run-block.ts'

export const procedure = createProcedure<{ State: { user: string } }>()

/** Runs a block as `runBlock` does, and returns the value of `expression` at its end. */
export async function evaluateBlock (
  page: string, marker: string, expression: string, scope = {}
): Promise<any> {
  let result: unknown
  const setResult = (value: unknown): void => { result = value }
  const source = `${findCodeBlock(`docs/${page}.md`, marker)}\nsetResult(${expression})`
  await runCode(source, { procedure, z, setResult, ...scope })
  return result
}

/** Serves procedures with zod at `/`. The URL's query is the state. */
export function serveProcedures (
  t: Teardown, procedures: any, websock: WebsockOptions = {}
): Promise<TestServer> {
  return startServer(t, (app) => {
    app.get('/', { websocketHandler: { init: ({ query }, ws) => ws.ok(query), procedures } })
  }, { websock: { heartbeatIntervalMs: 0, ...websock } })
}

export function openTab (t: Teardown, server: TestServer, user = 'ann') {
  let socket: WebSocket
  const client = openClient(t, server.url(`/?user=${user}`), {
    WebSocket: class extends WebSocket {
      constructor (url: string) {
        super(url)
        socket = this
        t.teardown(this.terminate.bind(this))
      }
    }
  })

  /** Forces a reconnect. The server keeps the old connection until the result is called. */
  function abandonSocket (): () => void {
    const terminate = socket.terminate.bind(socket)
    Object.assign(socket, { close () {}, terminate () {} })
    socket.emit('close', 1006, Buffer.alloc(0))
    return terminate
  }

  /** The client receives nothing more on this connection. */
  const stopReading = (): void => socket.pause()
  return { client, api: apiOf(client), abandonSocket, stopReading }
}
