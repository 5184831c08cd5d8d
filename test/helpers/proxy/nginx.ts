import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createFolder, findFreePort } from '../brokers.ts'
import type { Teardown } from '../server.ts'
import { killAtExit } from '../server-process.ts'
import { until } from '../until.ts'

/**
 * Starts an nginx that sends each request to the next of `ports`, and returns its own port. As
 * nginx does by default, it strips the Upgrade header and buffers responses.
 */
export async function startNginx (
  t: Teardown, ports: readonly number[], directives = '', upstreamDirectives = ''
): Promise<number> {
  const folder = createFolder(t)
  const port = await findFreePort()
  const file = join(folder, 'nginx.conf')
  await writeFile(file, `
    pid ${folder}/pid; error_log stderr crit; daemon off; master_process off; events {}
    http {
      access_log off;
      client_body_temp_path ${folder}; proxy_temp_path ${folder}; fastcgi_temp_path ${folder};
      uwsgi_temp_path ${folder}; scgi_temp_path ${folder};
      upstream app {
        ${ports.map((each) => `server 127.0.0.1:${each} max_fails=0;`).join(' ')}
        ${upstreamDirectives}
      }
      server {
        listen 127.0.0.1:${port};
        location = /nginx-is-ready { return 204; }
        location / {
          proxy_pass http://app;
          proxy_http_version 1.1;
          proxy_set_header Host $http_host;
          ${directives}
        }
      }
    }`)
  const child = spawn('nginx', ['-e', 'stderr', '-c', file], {
    stdio: ['ignore', 'inherit', 'inherit']
  })
  killAtExit(child)
  const exited = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
  })
  // It refuses connections until it listens.
  await until(() => fetch(`http://127.0.0.1:${port}/nginx-is-ready`).then(() => true, () => false))
  return port
}
