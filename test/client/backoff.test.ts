import t from 'tap'
import { connect, defer, startScripted } from './helpers.ts'

void t.test('random waits: their bound doubles, and is higher after 1012 and 1013', async (t) => {
  const { random } = Math
  const { now } = Date
  t.teardown(() => { Object.assign(Math, { random }); Object.assign(Date, { now }) })
  const time = now()
  Date.now = () => time
  const unreachable = (): never => { throw new Error('no ticket') }
  for (const [failures, code, bound] of [
    [1, 1006, 100], [3, 1006, 400], [6, 1006, 3000], [1100, 1006, 3000], [1, 1012, 1000],
    [1, 1013, 1000], [4, 1013, 3000]
  ] as const) {
    const server = await startScripted(t, ({ socket }) => socket.close(code))
    for (const drawn of [0, 0.1, 0.9]) {
      const wait = defer<number>(`${failures} failures`)
      let attempt = 0
      // The attempts before the last one follow each other without a wait.
      Math.random = () => attempt === failures ? drawn : 0
      const url = code === 1006 ? unreachable : server.url
      const client = connect(t, url, { firstWaitMs: 100, maxWaitMs: 3000, giveUp: () => false })
      client.subscribe((state) => {
        if (state.status === 'connecting') attempt = state.attempt
        if (state.status === 'waiting' && attempt === failures) wait.resolve(state.until - time)
      })
      t.equal(Math.round(await wait.promise), bound * drawn, `${failures} ${code} ${drawn}`)
      client.close()
    }
  }
})

void t.test('times that are longer than timers can be do not end at once', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.on('message', (data) =>
    setTimeout(() => socket.send(String(data)), 20)))
  for (const ms of [Infinity, 3e9]) {
    const ping = { intervalMs: ms, timeoutMs: ms }
    const client = connect(t, server.url, { connectTimeoutMs: ms, ping })
    const answer = await client.request({ event: 'late', ref: 'a' }, { timeoutMs: ms })
    t.strictSame(answer, { event: 'late', ref: 'a' })
  }
})
