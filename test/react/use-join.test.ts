import t, { type Test } from 'tap'
import { createProcedure, typed } from '../../src/index.ts'
import { loadReact, renderHook, serve } from '../helpers/client/react.ts'
import { until } from '../helpers/until.ts'
import { append, describe, HISTORY, serveProcedures } from './procedures.ts'

const react = loadReact()
const { useJoin, useStatus } = react.hooks

void t.test('joins once in StrictMode, applies each message once, and leaves', async (t) => {
  const { api, app, events } = await serveProcedures(t)
  let calls = 0
  const hook = renderHook(t, react, () => useJoin(api.room, { id: 'a' }, {
    onMessage: (all, item) => [...all, `${item} ${++calls}`]
  }), {})
  await hook.until(({ status }) => status === 'live')
  app.websock.broadcast('a', 'hello')
  await hook.until(({ value }) => value?.length === 2)
  hook.unmount()
  await until(() => events.includes('leave a'))
  t.strictSame(hook.history(describe), ['joining', 'live a 1', 'live a 1+hello 1'])
  t.strictSame(events, ['join a', 'leave a'])
})

void t.test('joins once in StrictMode, although another effect sends a call', async (t) => {
  const { api, events } = await serveProcedures(t)
  const replies: Array<Promise<void>> = []
  const hook = renderHook(t, react, () => {
    const room = useJoin(api.room, { id: 'a' }, { onMessage: append })
    react.React.useEffect(() => { replies.push(api.flush()) }, [])
    return room
  }, {})
  await hook.until(({ status }) => status === 'live')
  await Promise.all(replies)
  t.strictSame(events, ['join a'])
})

void t.test('reports a reconnect, a revocation and a clean end', async (t) => {
  const { api, app, network, control } = await serveProcedures(t)
  const useRoom = () => useJoin(api.room, { id: 'a' }, { onMessage: append })
  const hook = renderHook(t, react, useRoom, {})
  const reaches = (line: string) => hook.until((state) => describe(state) === line)

  await reaches('live a 1')
  network.disconnect()
  await reaches('rejoining a 1')
  control.failures = 1
  network.reconnect()
  await reaches('live a 2')
  await app.websock.revoke('a')
  const { rejoin } = await reaches('failed a 2 403')
  rejoin()
  await reaches('live a 3')
  await app.websock.endJoins('a')
  const ended = await reaches('ended a 3')

  t.equal(ended.rejoin, rejoin, '`rejoin` is stable')
  t.strictSame(hook.history(describe), [
    'joining', 'live a 1', 'rejoining a 1', 'live a 2', 'failed a 2 403', 'joining', 'live a 3',
    'ended a 3'
  ])
})

void t.test('shows the error of a failed attempt while it keeps trying', async (t) => {
  const { api, control } = await serveProcedures(t)
  control.failures = Infinity
  const useRoom = () => useJoin(api.room, { id: 'a' }, { onMessage: append })
  const hook = renderHook(t, react, useRoom, {})
  await hook.until(({ error }) => error !== undefined)
  control.failures = 0
  await hook.until(({ status }) => status === 'live')
  t.strictSame(hook.history(describe), ['joining', 'joining 500', 'live a 1'])
})

void t.test('never renders the value of another input, and is idle while disabled', async (t) => {
  const { api, events } = await serveProcedures(t)
  const hook = renderHook(t, react, (id: string) => {
    return useJoin(api.room, { id }, { enabled: id !== '', onMessage: append })
  }, '')
  await hook.until(({ status }) => status === 'idle')
  for (const id of ['a', 'b', 'a']) {
    hook.render(id)
    await hook.until(({ status }, shown) => shown === id && status === 'live')
  }
  hook.render('')
  await until(() => events.length === 6)

  t.strictSame(hook.history((state, id) => `${id}: ${describe(state)}`), [
    ': idle', 'a: joining', 'a: live a 1', 'b: joining', 'b: live b 1', 'a: joining',
    'a: live a 2', ': idle'
  ])
  t.strictSame(events, ['join a', 'leave a', 'join b', 'leave b', 'join a', 'leave a'])
})

void t.test('never renders the value of another client', async (t) => {
  const { api, openClient } = await serveProcedures(t)
  const other = await openClient()
  const hook = renderHook(t, react, (room: typeof api.room) => {
    return useJoin(room, { id: 'a' }, { onMessage: append })
  }, api.room)
  await hook.until(({ status }) => status === 'live')
  hook.render(other.api.room)
  await hook.until(({ value }) => value?.[0] === 'a 2')
  t.strictSame(hook.history((state, room) => `${room === api.room} ${describe(state)}`), [
    'true joining', 'true live a 1', 'false joining', 'false live a 2'
  ])
})

void t.test('stays joined for an equal input, and uses the latest onMessage', async (t) => {
  const { api, app, events } = await serveProcedures(t)
  const hook = renderHook(t, react, (prefix: string) => {
    const input = prefix === 'old' ? { id: 'a', at: new Date(0) } : { at: new Date(0), id: 'a' }
    return useJoin(api.room, input, { onMessage: (all, item) => [...all, `${prefix} ${item}`] })
  }, 'old')
  await hook.until(({ status }) => status === 'live')
  hook.render('new')
  await hook.until((_state, prefix) => prefix === 'new')
  await api.flush()
  app.websock.broadcast('a', 'hello')
  t.equal(describe(await hook.until(({ value }) => value?.length === 2)), 'live a 1+new hello')
  t.strictSame(events, ['join a'])
})

void t.test('keeps its value when the missed messages are replayed', async (t) => {
  const { api, app, network } = await serveProcedures(t)
  const hook = renderHook(t, react, () => ({
    plain: useJoin(api.history, undefined, { onMessage: (all, { text }) => [...all, text] }),
    custom: useJoin(api.history, undefined, {
      onJoin: (result, previous?: string) => previous ?? result.join(),
      onMessage: (all, { text }) => `${all}, ${text}`
    })
  }), {})
  await hook.until(({ custom }) => custom.status === 'live')
  await app.websock.broadcast(HISTORY, { text: 'one' })
  await hook.until(({ plain }) => plain.value?.length === 2)
  network.disconnect()
  await app.websock.broadcast(HISTORY, { text: 'two' })
  network.reconnect()
  const { plain, custom } = await hook.until(({ plain, custom }) => {
    return plain.value?.at(-1) === 'two' && custom.value?.endsWith('two') === true
  })
  t.strictSame([plain.value, custom.value], [['snapshot', 'one', 'two'], 'snapshot, one, two'])
})

/** Serves a chat that returns its users, and listens to presence while `control` says so. */
async function serveChat (t: Test, listensToPresence: boolean) {
  const control = { listensToPresence, users: ['ann', 'bob'], joins: 0, leaves: 0 }
  const chat = createProcedure().join({
    message: typed<{ text: string }>(),
    async handler (_input, call) {
      control.joins++
      call.defer(() => control.leaves++)
      await call.follow(HISTORY)
      await call.subscribe('online', control.listensToPresence ? { handlePresence () {} } : {})
      return { users: control.users, lines: [] as string[] }
    }
  })
  const server = await serve(t, { chat })

  /** Bob leaves, and a line is written, while the client is offline. */
  async function missChanges (): Promise<void> {
    server.network.disconnect()
    await until(() => control.leaves === control.joins)
    control.users = ['ann']
    await server.app.websock.broadcast(HISTORY, { text: 'missed' })
    server.network.reconnect()
  }
  return { ...server, control, missChanges }
}

interface Chat { users: string[], lines: string[] }

function addLine (chat: Chat, { text }: { text: string }): Chat {
  return { ...chat, lines: [...chat.lines, text] }
}

for (const isAddedByDeploy of [false, true]) {
  const title = isAddedByDeploy ? 'has begun to listen' : 'listens'
  void t.test(`without onJoin, starts over if the join ${title} to presence`, async (t) => {
    const { api, control, missChanges } = await serveChat(t, !isAddedByDeploy)
    const useChat = () => useJoin(api.chat, undefined, { onMessage: addLine })
    const hook = renderHook(t, react, useChat, {})
    await hook.until(({ status }) => status === 'live')
    control.listensToPresence = true
    await missChanges()
    const { value } = await hook.until(({ value }) => value?.users.length === 1)
    t.strictSame(value, { users: ['ann'], lines: [] })
    t.strictSame(hook.history(({ status, value }) => `${status} ${value?.users ?? ''}`), [
      'joining ', 'live ann,bob', 'rejoining ann,bob', 'live ann'
    ])
    t.hasStrict(control, isAddedByDeploy ? { joins: 3, leaves: 2 } : { joins: 2, leaves: 1 })
  })
}

void t.test('with onJoin, a join that listens to presence gets its replay', async (t) => {
  const { api, missChanges } = await serveChat(t, true)
  const hook = renderHook(t, react, () => useJoin(api.chat, undefined, {
    onJoin: ({ users }, previous: Chat | undefined) => ({ users, lines: previous?.lines ?? [] }),
    onMessage: addLine
  }), {})
  await hook.until(({ status }) => status === 'live')
  await missChanges()
  const { value } = await hook.until(({ value }) => value?.lines.length === 1)
  t.strictSame(value, { users: ['ann'], lines: ['missed'] })
})

void t.test('without onJoin, a join with another subscription gets its replay', async (t) => {
  const { api, missChanges } = await serveChat(t, false)
  const hook = renderHook(t, react, () => useJoin(api.chat, undefined, { onMessage: addLine }), {})
  await hook.until(({ status }) => status === 'live')
  await missChanges()
  const { value } = await hook.until(({ value }) => value?.lines.length === 1)
  t.strictSame(value?.lines, ['missed'])
})

void t.test('fails and leaves when onMessage or onJoin throws', async (t) => {
  const { api, app, events } = await serveProcedures(t)
  const fail = (): string[] => { throw new Error('a bug') }
  const hook = renderHook(t, react, () => [
    useJoin(api.room, { id: 'a' }, { onMessage: fail }),
    useJoin(api.room, { id: 'b' }, { onJoin: fail, onMessage: append })
  ], {})
  await hook.until(([first]) => first?.status === 'live')
  app.websock.broadcast('a', 'hello')
  const states = await hook.until((all) => all.every(({ status }) => status === 'failed'))
  t.strictSame(states.map(describe), ['failed a 1 a bug', 'failed a bug'])
  await until(() => events.includes('leave a') && events.includes('leave b'))
})

void t.test('fails for an input that cannot be sent, and recovers with the next', async (t) => {
  const { api } = await serveProcedures(t)
  const hook = renderHook(t, react, (at: Date) => {
    return useJoin(api.room, { id: 'a', at }, { onMessage: append })
  }, new Date(NaN))
  const { error } = await hook.until(({ status }) => status === 'failed')
  t.match(error?.message, /invalid Date/)
  hook.render(new Date(0))
  await hook.until(({ status }) => status === 'live')
})

void t.test('follows the status of the client, and fails when that is closed', async (t) => {
  const { api, client, network } = await serveProcedures(t)
  const hook = renderHook(t, react, () => ({
    connection: useStatus(client),
    room: useJoin(api.room, { id: 'a' }, { onMessage: append })
  }), {})
  t.equal((await hook.until(({ room }) => room.status === 'live')).connection, 'open')
  network.disconnect()
  await hook.until(({ connection }) => connection === 'connecting')
  client.close()
  const { connection, room } = await hook.until(({ room }) => room.status === 'failed')
  t.strictSame([connection, describe(room)], ['closed', 'failed a 1 closed'])
})
