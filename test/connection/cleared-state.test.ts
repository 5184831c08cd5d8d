// An explicit `undefined` clears the state, and an omitted argument keeps it.
import t from 'tap'
import { createCaller } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import type { Handler } from '../helpers/server.ts'

const RESULTS: Record<string, [state: unknown, create: (ws: any) => any]> = {
  'ws.ok()': ['alice', (ws) => ws.ok()],
  'ws.ok(undefined)': [undefined, (ws) => ws.ok(undefined)],
  'ws.push(message)': ['alice', (ws) => ws.push('done')],
  'ws.push(message, undefined)': [undefined, (ws) => ws.push('done', undefined)],
  'ws.stop with undefined': ['alice', (ws) => ws.stop('normal', 1000, 'done', undefined)]
}

for (const callback of ['guard', 'handleIn']) {
  for (const [name, [state, create]] of Object.entries(RESULTS)) {
    void t.test(`after ${name} in ${callback}, the state is ${String(state)}`, async (t) => {
      const websocketHandler: Handler = {
        init: (_args, ws) => ws.ok('alice'),
        handleIn () {},
        [callback]: (_message: unknown, _state: unknown, ws: unknown) => create(ws)
      }
      await using driven = await drive({ websocketHandler })
      await driven.receiveRaw('logout')
      t.equal(driven.state, state)
    })
  }
}

const procedures = {
  keep: procedure.mutation({ handler () {} }),
  logout: procedure.mutation({ handler: (_input, call) => call.setState(undefined) }),
  who: procedure.query({ handler: (_input, { state }) => state ?? 'nobody' })
}

void t.test('call.setState(undefined) clears the state of a connection', async (t) => {
  const { peer } = await start(t, procedures, { handler: { init: (_args, ws) => ws.ok('alice') } })
  await peer.ask('keep')
  t.equal((await peer.ask('who')).result, 'alice')
  await peer.ask('logout')
  t.equal((await peer.ask('who')).result, 'nobody')
})

void t.test('call.setState(undefined) clears the state of a caller', async (t) => {
  const { server } = await start(t, {})
  const options = { server: server.app, state: 'alice' }
  const api: any = createCaller(procedures as never, options as never)
  await api.keep()
  t.equal(await api.who(), 'alice')
  await api.logout()
  t.equal(await api.who(), 'nobody')
})
