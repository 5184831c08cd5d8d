import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { WebsockOptions } from '../../src/index.ts'
import { createFolder, findFreePort } from '../helpers/brokers.ts'
import { startNginx } from '../helpers/proxy/nginx.ts'
import type { LogLine, Teardown } from '../helpers/server.ts'
import { startServerProcess, type ServerProcess } from '../helpers/server-process.ts'
import { startNetwork } from './network.ts'
import type { Numbered } from './traffic.ts'

/** What the manual's configuration has for WebSockets and deploys. */
export const NGINX_DIRECTIVES = `
  proxy_next_upstream error timeout http_503;
  proxy_set_header Upgrade $http_upgrade;
  proxy_set_header Connection upgrade;`

export interface ClusterOptions {
  readonly options: WebsockOptions
  /** Whether a node shuts down like the example server, or only calls `app.close()`. */
  readonly drainsFirst: boolean
  /** How long a handler takes. Default: that of `simulateWrite`. */
  readonly writeMs?: number
}

export interface NodeSettings extends ClusterOptions {
  readonly port: number
  readonly messagesFile: string
  readonly logFile: string
}

export interface Handled extends Numbered {
  /** The process that has handled the message. */
  readonly pid: number
}

export interface Cluster {
  readonly url: string
  /** A route that accepts every POST. It has no latency, so that requests meet a short drain. */
  readonly ordersUrl: string
  /** Shuts a node down, and starts another on its port. Resolves with the shutdown's duration. */
  readonly restart: (index: 0 | 1) => Promise<number>
  /** The messages that the nodes have handled, in the order in which their handlers finished. */
  readonly readMessages: () => Handled[]
  readonly readLog: () => LogLine[]
}

/** Starts two server processes behind nginx, which clients reach over a network with latency. */
export async function startCluster (t: Teardown, options: ClusterOptions): Promise<Cluster> {
  const folder = createFolder(t)
  const files = { messagesFile: join(folder, 'messages'), logFile: join(folder, 'log') }
  function startNode (port: number): Promise<ServerProcess> {
    const settings: NodeSettings = { ...options, ...files, port }
    return startServerProcess(t, 'restart-node.ts', [], {
      SETTINGS: JSON.stringify(settings)
    })
  }

  const ports = [await findFreePort(), await findFreePort()] as const
  const nodes = await Promise.all([startNode(ports[0]), startNode(ports[1])])
  const proxyPort = await startNginx(t, ports, NGINX_DIRECTIVES)
  const network = await startNetwork(t, proxyPort)
  return {
    url: `ws://127.0.0.1:${network.port}`,
    ordersUrl: `http://127.0.0.1:${proxyPort}/orders`,
    async restart (index) {
      const startedAt = performance.now()
      nodes[index].child.kill('SIGTERM')
      const code = await nodes[index].exited
      if (code !== 0) throw new Error(`the node has exited with ${code}`)
      const shutdownMs = Math.round(performance.now() - startedAt)
      nodes[index] = await startNode(ports[index])
      return shutdownMs
    },
    readMessages: () => readLines(files.messagesFile),
    readLog: () => readLines(files.logFile)
  }
}

function readLines<Line> (file: string): Line[] {
  return readFileSync(file, 'utf8').trimEnd().split('\n').map((line) => JSON.parse(line))
}
