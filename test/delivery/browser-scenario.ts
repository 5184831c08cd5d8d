import { join } from 'node:path'
import { buildSync } from 'esbuild'
import type { Test } from 'tap'
import { range } from '../helpers/client/sender.ts'
import { crash, INVALID, Site, type Job } from '../helpers/client/site.ts'
import { buildApp, listen } from '../helpers/server.ts'
import { gate, until, untilAnswered } from '../helpers/until.ts'
import type * as Page from './page.ts'

/** Opens a tab. The result evaluates an expression there, which must yield a string. */
export type OpenTab = (url: string) => Promise<(expression: string) => Promise<string>>

/** A limit that a slow machine does not reach. */
const TIMEOUT_MS = 60_000
const TEXT = 'compressible '.repeat(200)

const SCRIPT = buildSync({
  entryPoints: [join(import.meta.dirname, 'page.ts')],
  bundle: true,
  globalName: 'page',
  write: false
}).outputFiles[0]!.text

const createJobs = (first: number, last: number): Job[] =>
  range(first, last).map((n) => ({ n, text: TEXT }))

/** A page sends through a throw, an invalid message, a deploy, and a `close` with a backlog. */
export async function sendThroughFaults (t: Test, openTab: OpenTab): Promise<void> {
  const [beforeDeploy, beforeClose] = [gate(), gate()]
  const pageUrl = await servePage(t)
  const site = await Site.start(t, {
    script: { 5: crash, 21: () => beforeDeploy.opened, 41: () => beforeClose.opened, 48: crash },
    options: {
      compress: { threshold: 0 },
      checkOrigin: [new URL(pageUrl).origin],
      terminateTimeoutMs: TIMEOUT_MS,
      closeTimeoutMs: TIMEOUT_MS
    }
  })
  const evaluate = await openTab(pageUrl)
  const call = async <Name extends keyof typeof Page>(
    name: Name, ...args: Parameters<typeof Page[Name]>
  ): Promise<ReturnType<typeof Page[Name]>> =>
    JSON.parse(await evaluate(`JSON.stringify(page.${name}(...${JSON.stringify(args)}) ?? null)`))
  const untilBegun = (n: number): Promise<void> => until(() => site.runs.flat().includes(n))

  await call('useNode', site.url)
  await call('open')
  await call('send', [...createJobs(1, 9), { n: 10, text: INVALID }, ...createJobs(11, 30)])
  await untilBegun(21)

  await site.deploy()
  await call('useNode', site.url)
  await call('send', createJobs(31, 40))
  beforeDeploy.open()
  await untilBegun(40)

  await call('sendAndClose', createJobs(41, 50))
  await untilBegun(41)
  beforeClose.open()
  const { dropped, lost, extensions } =
    await untilAnswered(() => call('read'), ({ isClosed }) => isClosed, TIMEOUT_MS)

  t.match(extensions, /^permessage-deflate/)
  t.strictSame(site.runs.flat(), [...range(1, 9), ...range(11, 48)])
  t.ok(site.runs.at(-1)!.includes(31), 'the new node handles what the old one hands back')
  t.strictSame(lost, [[5, 'failed'], [10, 'invalid'], [48, 'failed']])
  t.strictSame(dropped, [49, 50])
}

async function servePage (t: Test): Promise<string> {
  const { app } = buildApp(t, { fastify: { forceCloseConnections: true } })
  const html = `<!doctype html><meta charset="utf-8"><script>${SCRIPT}</script>`
  app.get('/', (_request, reply) => reply.type('text/html').send(html))
  return (await listen(app)).http('/')
}
