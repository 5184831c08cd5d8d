// What still runs on a connection with `ws.revokeOn` once `revoke` has been called.
import t from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { startRoute, startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

void t.test('a handler whose middleware is running does not start', async (t) => {
  const [checking, checked, terminated] = [gate(), gate(), gate()]
  const handler = t.captureFn(() => {})
  const save = createProcedure().use(async () => {
    checking.open()
    await checked.opened
  }).mutation({ handler })
  const { app, url } = await startServer(t, (app) => {
    app.get('/', {
      websocketHandler: {
        init (_args, ws) { ws.revokeOn('ann') },
        procedures: { save },
        terminate () { terminated.open() }
      }
    })
  })
  const client = await connect(t, url('/'))
  client.send(JSON.stringify({ $call: 'save', ref: 1 }))
  await checking.opened
  await app.websock.revoke('ann')
  checked.open()
  await terminated.opened
  t.equal(handler.calls.length, 0)
})

void t.test('terminate runs outside the call, so it can revoke the topic again', async (t) => {
  const depths: number[] = []
  let depth = 0
  const revoke = (): void => {
    depth++
    void app.websock.revoke('game')
    depth--
  }
  const { app, url } = await startRoute(t, {
    init (_args, ws) { ws.revokeOn('game') },
    terminate () {
      depths.push(depth)
      revoke()
    }
  })
  const clients = [await connect(t, url('/')), await connect(t, url('/'))]
  revoke()
  for (const { closed } of clients) t.match(await closed, { code: 4403 })
  await until(() => depths.length === 2)
  t.strictSame(depths, [0, 0])
})
