import { rmSync } from 'node:fs'
import t from 'tap'
import { findFreePort } from '../helpers/brokers.ts'
import { connect } from '../helpers/client.ts'
import { startExample } from '../helpers/example.ts'

void t.test('the chat history survives a restart of the example server', async (t) => {
  const port = await findFreePort()
  t.teardown(() => {
    rmSync(`/tmp/websock-${process.getuid?.()}/example-${port}`, { recursive: true, force: true })
  })
  const path = (nick: string): string => `/ws/chat/lobby?nick=${nick}&since=`
  const said: string[] = []
  for (const [nick, WORKERS] of Object.entries({ ann: '1', bob: '2', cid: '1' })) {
    const server = await startExample(t, port, { WORKERS })
    const client = await connect(t, server.ws(path(nick)))
    client.send({ event: 'say', text: 'hello', ref: '1' })
    const received: unknown[] = []
    for (let message; message?.from !== nick;) {
      message = await client.nextJson<{ event: string, from?: string }>()
      if (message.event === 'said') received.push(message.from)
    }
    said.push(nick)
    if (nick === 'ann') await t.rejects(startExample(t, port), /ended with 1 before it listened/)
    t.strictSame(received, said)
    t.equal(await server.stop(), 0)
  }
})
