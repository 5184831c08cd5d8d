// A route that passes on the frames and close codes that the `ws` package gives it.
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

for (const code of [1005, 1006]) {
  void t.test(`ws.close(${code}) on a closed connection logs nothing`, async (t) => {
    const reasons: unknown[] = []
    const server = await startRoute(t, {
      init (_args, ws) { ws.signal.addEventListener('abort', () => ws.close(code)) },
      terminate (reason, _state, ws) {
        ws.close(code)
        reasons.push(reason)
      }
    })
    const client = await connect(t, server.url('/'))
    client.close(4001, 'bye')
    t.strictSame(await client.closed, { code: 4001, reason: 'bye' })
    await until(() => reasons.length > 0)
    t.strictSame(reasons, [{ type: 'remote', code: 4001, reason: 'bye' }])
    t.strictSame(server.logs, [])
  })
}

void t.test('ws.close(1005) on an open connection is a logged failure', async (t) => {
  const server = await startRoute(t, { init (_args, ws) { ws.close(1005) } })
  const client = await connect(t, server.url('/'))
  t.equal((await client.closed).code, 1011)
  t.strictSame(server.logs.map(({ callback }) => callback), ['ws.close'])
})

for (const [opcode, data, remedy] of [
  ['text', Buffer.from('hello'), /text frame must be a string.*`data\.toString\(\)`/],
  ['binary', new ArrayBuffer(4), /binary frame must be a Uint8Array.*`Buffer\.from\(data\)`/]
] as const) {
  void t.test(`the error for a ${opcode} frame with other data names the remedy`, async (t) => {
    const server = await startRoute(t, { init (_args, ws) { ws.send({ opcode, data } as never) } })
    const client = await connect(t, server.url('/'))
    t.equal((await client.closed).code, 1011)
    t.equal(server.logs.length, 1)
    t.match(server.logs[0]?.err, { code: 'FST_WEBSOCK_UNSENDABLE', message: remedy })
  })
}
