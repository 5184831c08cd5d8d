import t from 'tap'
import type { WebsocketRef } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startRoute, startServer } from '../helpers/server.ts'
import { until, watchProcess } from '../helpers/until.ts'

void t.test('a program for 0.1.0 runs, and each old name warns once', async (t) => {
  const warnings = watchProcess(t, 'warning')
  const refs: WebsocketRef[] = []
  const { url } = await startServer(t, (app) => app.get('/timer', {
    websocketOptions: { fastLane: true },
    websocketHandler: {
      init (_args, ws) {
        refs.push(ws.ref)
        const { sendAfter, sendInterval } = ws
        sendAfter('once', 1)
        sendInterval('tick', 5)
      },
      handleInfo: (info, _state, ws) => ws.push(String(info))
    }
  }), { websock: { fastLane: false } })
  for (let n = 0; n < 2; n++) {
    const client = await connect(t, url('/timer'))
    const received = new Set<unknown>()
    t.equal(refs[n]?.send('sent'), true)
    while (received.size < 3) received.add(await client.next())
    t.strictSame([...received].sort(), ['once', 'sent', 'tick'])
  }
  await until(() => warnings.length >= 4, 'no warnings')
  t.strictSame(warnings.map(String).sort(), [
    'DeprecationWarning: The option `fastLane` has no effect: remove it',
    'DeprecationWarning: ref.send is now ref.post',
    'DeprecationWarning: ws.sendAfter is now ws.postAfter',
    'DeprecationWarning: ws.sendInterval is now ws.postInterval'
  ])
})

void t.test('passing an info to ws.send fails with an error that names ws.post', async (t) => {
  const { url, logs } = await startRoute(t, { init (_args, ws) { ws.send({ tick: 1 } as never) } })
  t.equal((await (await connect(t, url('/'))).closed).code, 1011)
  t.match(logs.find(({ err }) => err)?.err?.message, /ws\.post\(info\)/)
})
