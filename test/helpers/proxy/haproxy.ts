import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createFolder, findFreePort } from '../brokers.ts'
import { findCodeBlock } from '../manual/pages.ts'
import type { Teardown } from '../server.ts'
import { killAtExit } from '../server-process.ts'
import { isRefused } from '../tcp.ts'
import { until } from '../until.ts'

export interface Haproxy {
  readonly url: string
  /** Resolves with the number of health checks that each server has failed while it was up. */
  countFailedChecks (): Promise<number[]>
}

/** Starts an HAProxy with the health check of the manual. It retries no request. */
export async function startHaproxy (t: Teardown, ports: readonly number[]): Promise<Haproxy> {
  const port = await findFreePort()
  const file = join(createFolder(t), 'haproxy.cfg')
  await writeFile(file, `
    defaults
      mode http
      retries 0
      timeout connect 5s
      timeout client 75s
      timeout server 75s
    frontend web
      bind 127.0.0.1:${port}
      stats uri /stats
      default_backend app
    backend app
      ${findCodeBlock('docs/deployment/reverse-proxies.md', 'httpchk')}
      ${ports.map((each) => `server node-${each} 127.0.0.1:${each}`).join('\n')}\n`)
  const child = spawn('haproxy', ['-q', '-f', file], { stdio: ['ignore', 'inherit', 'inherit'] })
  killAtExit(child)
  const exited = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
  })
  await until(async () => !await isRefused(port))

  const url = `http://127.0.0.1:${port}`
  async function countFailedChecks (): Promise<number[]> {
    const csv = await (await fetch(`${url}/stats;csv`)).text()
    const [columns = [], ...rows] = csv.split('\n').map((line) => line.split(','))
    const servers = rows.filter(([, name]) => name?.startsWith('node-'))
    return servers.map((row) => Number(row[columns.indexOf('chkfail')]))
  }
  return { url, countFailedChecks }
}
