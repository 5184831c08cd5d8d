// A room whose broadcasts exceed the limit and a burst while a client's snapshot is loading.
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { brief, procedure, start } from '../../helpers/procedures/server.ts'
import { startUntyped, type App } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

const options = { maxBufferedBytes: 4000 }

async function loadSnapshot ({ websock }: App, broadcasts: number): Promise<string> {
  await turns()
  for (let count = 0; count < broadcasts; count++) websock.broadcast('room', 'x'.repeat(1000))
  await turns()
  return 'snapshot'
}

for (const [broadcasts, outcome, warnings] of [[100, 503, 1], [50, 'ok', 0]] as const) {
  void t.test(`joins behind ${broadcasts} kB of broadcasts log ${warnings} warnings`, async (t) => {
    const watch = procedure.join({
      message: typed(),
      async handler (_input, call) {
        await call.subscribe('room')
        return await loadSnapshot(server.app, broadcasts)
      }
    })
    const { server, peer, logs } = await start(t, { watch }, { options })
    for (const ref of [1, 2, 3]) {
      t.equal(brief(await peer.enter('watch', ref)), `${ref} ${outcome}`)
      peer.leave(ref)
      await peer.rest()
    }
    t.equal(logs.length, warnings)
    for (const entry of logs) {
      const msg = /^more than `maxBufferedBytes` of broadcasts .* of a join.*raise the option/
      t.match(entry, { level: 40, procedure: 'watch', topic: 'room', msg })
    }
  })
}

void t.test('an init that holds too many broadcasts logs one warning', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions: options,
    websocketHandler: {
      async init (_args, ws): Promise<unknown> {
        ws.subscribe('room')
        return ws.push(await loadSnapshot(server.app, 100))
      }
    }
  })
  for (let attempt = 0; attempt < 3; attempt++) {
    const client = await connect(t, server.url('/'))
    t.equal((await client.closed).code, 1013)
  }
  t.equal(server.logs.length, 1)
  const msg = /^more than `maxBufferedBytes` of broadcasts .* of a callback.*raise the option/
  t.match(server.logs[0], { level: 40, route: '/', msg })
})
