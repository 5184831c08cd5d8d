import t from 'tap'
import { connect } from '../../src/testing/index.ts'
import { collectGarbage } from '../helpers/memory.ts'
import { startRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const ENDINGS: Record<string, (client: any) => unknown> = {
  'its close': (client) => client.close(),
  'an error': (client) => client.send('throw'),
  'an error that it has not read': (client) => {
    client.socket.pause()
    client.send('throw')
  }
}

for (const [ending, end] of Object.entries(ENDINGS)) {
  void t.test(`a test client does not keep the server's state after ${ending}`, async (t) => {
    const states: Array<WeakRef<object>> = []
    let isTerminated = false
    const { app } = await startRoute(t, {
      init (_args, ws) {
        const state = {}
        states.push(new WeakRef(state))
        return ws.ok(state)
      },
      handleIn () { throw new Error('a bug') },
      terminate () { isTerminated = true }
    }, { closeTimeoutMs: 10 }, { level: 'silent' })
    const client = await connect(app, '/', { timeoutMs: 20_000 })
    t.teardown(() => client.socket.destroy())
    await end(client)
    await until(async () => {
      await collectGarbage()
      return isTerminated && states[0]!.deref() === undefined
    }, 'the state is collected')
    t.match(client.transcript, /open/)
  })
}
