// Needs `traefik` on the PATH. Debian has no package for it, so CI does not run this file.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import t, { type Test } from 'tap'
import { startBroker, type Program } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { until } from '../helpers/until.ts'
import { startSessionServer, TRAEFIK_CONFIG } from './sessions.ts'

const certFile = join(import.meta.dirname, '../fixtures/localhost-cert.pem')
const keyFile = join(import.meta.dirname, '../fixtures/localhost-key.pem')
const ca = readFileSync(certFile)

const TRAEFIK: Program = {
  name: 'traefik',
  args: (port, folder) => [
    '--global.checkNewVersion=false',
    '--global.sendAnonymousUsage=false',
    '--log.level=DEBUG',
    `--entryPoints.web.address=127.0.0.1:${port}`,
    `--providers.file.filename=${join(folder, 'routes.yml')}`
  ],
  ready: /Adding route for 127\.0\.0\.1/,
  taken: /address already in use/
}

for (const [title, middlewares, saved] of [
  ['loses the session by default', [], 0],
  ['saves the session with the middleware of the manual', ['forwarded-https'], 1]
] as const) {
  void t.test(`an upgrade behind Traefik ${title}`, { skip: skipWithout('traefik') }, async (t) => {
    const server = await startSessionServer(t)
    const port = await startTraefik(t, server.port, middlewares)

    const { response } = await connect(t, `wss://127.0.0.1:${port}/ws`, {
      ca, origin: `https://127.0.0.1:${port}`
    })
    t.equal(response.headers['set-cookie']?.length ?? 0, saved)
    t.equal(server.sessions.size, saved)
  })
}

/** Starts a Traefik that terminates TLS in front of an app, and returns its port. */
async function startTraefik (
  t: Test, appPort: number, middlewares: readonly string[]
): Promise<number> {
  const config = {
    http: {
      ...TRAEFIK_CONFIG.http,
      routers: { app: { rule: 'Host(`127.0.0.1`)', service: 'app', tls: {}, middlewares } },
      services: { app: { loadBalancer: { servers: [{ url: `http://127.0.0.1:${appPort}` }] } } }
    },
    tls: { stores: { default: { defaultCertificate: { certFile, keyFile } } } }
  }
  const { port } = await startBroker(t, TRAEFIK, (folder) =>
    writeFile(join(folder, 'routes.yml'), JSON.stringify(config)))
  // Traefik logs its routes before it serves them.
  await until(() => acceptsTls(port))
  return port
}

async function acceptsTls (port: number): Promise<boolean> {
  const socket = connectTls({ host: '127.0.0.1', port, ca })
  const isAccepted = await once(socket, 'secureConnect').then(() => true, () => false)
  socket.destroy()
  return isAccepted
}
