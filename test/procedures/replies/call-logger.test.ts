import t from 'tap'
import { createCaller } from '../../../src/index.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'

const talk = procedure.query({ handler: (_input, { log }) => log.info('hello') })

void t.test('a caller uses a mock logger whose `child` returns nothing', async (t) => {
  const { server } = await start(t, { talk })
  const written: string[] = []
  const log = { info (message: string) { written.push(message) }, child () {} }
  const caller: any = createCaller({ talk }, { server: server.app, log } as never)
  await caller.talk()
  t.strictSame(written, ['hello'])
})

const logIn = procedure.mutation({
  handler (_input, { log }) {
    log.setBindings({ user: 'ann' })
    log.level = 'info'
    log.info('logged in')
  }
})

void t.test('the level and bindings that `call.log` sets apply to that call only', async (t) => {
  const complain = procedure.query({ handler: (_input, { log }) => log.warn('slow') })
  const { peer, logs } = await start(t, { logIn, talk, complain }, { level: 'warn' })
  for (const path of ['logIn', 'talk', 'complain']) await peer.ask(path)
  t.strictSame(logs.map(({ msg, user }) => [msg, user]),
    [['logged in', 'ann'], ['slow', undefined]])
})

void t.test('a call under createCaller leaves the logger of the app unchanged', async (t) => {
  const { server: { app }, logs } = await start(t, {}, { level: 'warn' })
  const caller: any = createCaller({ logIn }, { server: app } as never)
  await caller.logIn()
  app.log.warn('unrelated')
  t.equal(app.log.level, 'warn')
  t.strictSame(logs.map(({ msg, user }) => [msg, user]),
    [['logged in', 'ann'], ['unrelated', undefined]])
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
