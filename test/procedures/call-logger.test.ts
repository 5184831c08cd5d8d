import t from 'tap'
import { createCaller } from '../../src/index.ts'
import { procedure, start } from './server.ts'

const talk = procedure.query({ handler: (_input, { log }) => log.info('hello') })

void t.test('a caller uses a mock logger whose `child` returns nothing', async (t) => {
  const { server } = await start(t, { talk })
  const written: string[] = []
  const log = { info (message: string) { written.push(message) }, child () {} }
  const caller: any = createCaller({ talk }, { server: server.app, log } as never)
  await caller.talk()
  t.strictSame(written, ['hello'])
})

void t.test('the level and bindings that `call.log` sets apply to the connection', async (t) => {
  const logIn = procedure.mutation({
    handler (_input, { log }) {
      log.setBindings({ user: 'ann' })
      log.level = 'info'
      log.info(log.level)
    }
  })
  const { peer, logs } = await start(t, { logIn, talk }, { level: 'warn' })
  await peer.ask('logIn')
  await peer.ask('talk')
  t.strictSame(logs.map(({ msg, procedure, user }) => [msg, procedure, user]),
    [['info', 'logIn', 'ann'], ['hello', 'talk', 'ann']])
})

void t.test('a child of `call.log` keeps its level and bindings to itself', async (t) => {
  const work = procedure.mutation({
    handler (_input, { log }) {
      const child = log.child({})
      child.setBindings({ step: 1 })
      child.level = 'error'
      child.info('hidden')
      child.error('failed')
    }
  })
  const { peer, logs } = await start(t, { work, talk }, { level: 'info' })
  await peer.ask('work')
  await peer.ask('talk')
  const entries = logs.filter(({ procedure }) => procedure !== undefined)
  t.strictSame(entries.map(({ msg, step }) => [msg, step]), [['failed', 1], ['hello', undefined]])
})

void t.test('the level `debug` of one connection logs its calls', async (t) => {
  const debug = procedure.mutation({ handler (_input, { ws }) { ws.log.level = 'debug' } })
  const quiet = procedure.query({ handler () {} })
  const { peer, logs } = await start(t, { debug, quiet }, { level: 'warn' })
  await peer.ask('debug')
  await peer.ask('quiet')
  t.strictSame(logs.map(({ msg, procedure }) => [msg, procedure]),
    [['a websocket call succeeded', 'quiet']])
})
