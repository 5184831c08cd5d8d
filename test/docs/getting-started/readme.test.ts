// Runs the README's first route and its client. readme.long.test.ts runs them as programs.
import t from 'tap'
import { WebSocket } from 'ws'
import { refused } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { FROZEN_DATE, runCode } from '../../helpers/manual/run-block.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

test('the client prints the output that the README shows', async (t, clock) => {
  const { app, port, logs } = await startStopwatch(t)
  const printed: string[] = []
  const client = findCodeBlock('README.md', '[client.mjs]')
  await runCode(client.replace('localhost:3001', `127.0.0.1:${port}`), {
    WebSocket, console: { log: (line: string) => printed.push(line) }
  })
  await until(() => app.websock.connections.size === 1)

  const shown = findCodeBlock('README.md', '```text').trimEnd().split('\n')
  for (let count = 1; count <= shown.length; count++) {
    await clock.advance(1000)
    await until(() => printed.length === count)
    await until(() => app.websock.stats().routes['/timer/:name']?.messagesReceived === 1)
  }
  t.strictSame(printed, shown)
  t.strictSame(logs, [])
})

void t.test('the hook and the query schema reject the upgrade', async (t) => {
  const { url } = await startStopwatch(t)
  t.equal((await refused(url('/timer/admin'))).status, 403)
  t.equal((await refused(url('/timer/ann?start=soon'))).status, 400)
})

void t.test('the quick start has the same app, client and output', async (t) => {
  const quickStart = 'docs/getting-started/quick-start.md'
  const app = findCodeBlock(quickStart, '[app.mts]').replace('export const app', 'const app')
  t.equal(`${app}\nawait app.listen({ port: 3001 })\n`, findCodeBlock('README.md', '[server.mts]'))
  for (const marker of ['[client.mjs]', '```text']) {
    t.equal(findCodeBlock(quickStart, marker), findCodeBlock('README.md', marker))
  }
})

function startStopwatch (t: Teardown) {
  const server = findCodeBlock('README.md', '[server.mts]')
  const route = server.slice(server.indexOf('app.get('), server.indexOf('await app.listen'))
  return startServer(t, (app) => runCode(route, { app, Date: FROZEN_DATE }))
}
