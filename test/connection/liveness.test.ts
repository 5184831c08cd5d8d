import t from 'tap'
import type { Connection } from '../../src/server/connection/connection.ts'
import { checkConnections, PeerLiveness, probe } from '../../src/server/connection/heartbeat.ts'

const LIMITS = { heartbeatIntervalMs: 30_000, heartbeatTimeoutMs: 20_000, idleTimeoutMs: 0 }

/**
 * What happens to a peer, second by second, and, as a list, all actions of the heartbeat so far:
 *
 * - `30 s`: the heartbeat runs once a second. `30 s, pongs`: and the peer sends some bytes each.
 * - `bytes`, `message`: the peer sends some. `pause`, `resume`: this side stops reading.
 * - `callback`, `asks`, `returns`: a callback runs, asks the peer, has returned. `waits`: a message
 *   that the peer has sent waits for it.
 * - `in the way`: another connection was refused because of this one.
 * - `takes`: the peer has taken a part of a large message. `last part`: it has left this process.
 * - `stall 60, pong`: the event loop stalls; then bytes are read, and one late heartbeat follows.
 * - `stall 60 after reading`: the heartbeat is late, but the bytes were read before the stall.
 */
type Step = string | readonly string[]

/** Simulates a peer, and a heartbeat whose clock the steps advance. */
function simulate (limits: Partial<typeof LIMITS>, pingsByText: boolean) {
  const actions: string[] = []
  const start = 1_000_000
  let now = start
  const act = (what: string): void => { actions.push(`${what} at ${(now - start) / 1000}`) }
  const facts = {
    limits: { ...LIMITS, ...limits },
    liveness: new PeerLiveness(),
    messagesRead: 0,
    messagesSent: 0,
    bytesRead: 0,
    bytesTaken: -1,
    isReceiving: false,
    readingPaused: false as boolean,
    busy: false,
    ending: false,
    isMailboxBlocked: false as boolean,
    callbackAsks: false as boolean,
    delivered: 0,
    frames: 0,
    warn: () => act('long'),
    ping: () => act('ping'),
    pong: () => act('answer'),
    timeOut: (kind: string) => act(kind)
  }
  const peer = Object.assign(facts, { transport: facts, queue: facts, mailbox: facts })
  const connection = peer as unknown as Connection
  peer.liveness.pingsByText = pingsByText
  const check = (readAt = now): void => { checkConnections(readAt, now, [connection].values()) }
  check()
  const pass = (seconds: number, each: () => void): void => {
    for (let n = 0; n < seconds && !/dead|idle/.test(actions.at(-1) ?? ''); n++) {
      now += 1000
      each()
      check()
    }
  }
  const run = (step: string): void => {
    const seconds = Number(/\d+/.exec(step)?.[0])
    if (step === 'bytes') peer.bytesRead++
    else if (step === 'message') peer.messagesRead++
    else if (step === 'in the way') probe(connection, { now: () => now })
    else if (step === 'waits') peer.messagesRead = ++peer.frames
    else if (step === 'asks') peer.callbackAsks = true
    else if (step === 'callback' || step === 'returns') {
      Object.assign(peer, { isMailboxBlocked: step === 'callback', callbackAsks: false })
    } else if (step === 'pause' || step === 'resume') peer.readingPaused = step === 'pause'
    else if (step === 'takes') peer.bytesTaken += 1_400_000
    else if (step === 'last part') peer.bytesTaken = -1
    else if (step.startsWith('stall')) {
      const readAt = now
      now += seconds * 1000
      if (step.endsWith('pong')) peer.bytesRead += 6
      check(step.endsWith('after reading') ? readAt : now)
    } else {
      pass(seconds, () => {
        if (step.endsWith('pongs')) peer.bytesRead += 2
        if (step.endsWith('takes')) peer.bytesTaken++
      })
    }
  }
  return { actions, run }
}

const none: readonly string[] = []
const noPings = { heartbeatIntervalMs: 0 }
/** Behind a proxy the peer takes a part in 45 s. */
const part = ['44 s', 'takes', '1 s']

const ROWS: ReadonlyArray<readonly [title: string, limits: object, steps: readonly Step[]]> = [
  ['a silent peer is pinged, then dead', {}, ['29 s', none, '100 s', ['ping 30', 'dead 50']]],
  ['any byte counts as life, before a ping and instead of a pong', {}, [
    '29 s', 'bytes', '30 s', none, '1 s', ['ping 60'], '19 s', 'bytes', '30 s', ['ping 60'],
    '21 s', ['ping 60', 'ping 110', 'dead 130']
  ]],
  ['a pong during a stall', {}, ['30 s', 'stall 60, pong', ['ping 30'], '29 s', ['ping 30']]],
  ['after a stall a ping is sent first, with the whole timeout', {}, [
    '29 s', 'stall 60', ['ping 89'], '19 s', ['ping 89'], '1 s', ['ping 89', 'dead 109']
  ]],
  ['a pong may have arrived that is not read yet', {}, [
    '30 s', 'stall 60 after reading', ['ping 30'], '1 s', ['ping 30', 'dead 91']
  ]],
  ['a stall between the read and the heartbeat is no silence', {}, [
    '29 s', 'stall 60 after reading', none, '20 s', ['ping 90'], '1 s', ['ping 90', 'dead 110']
  ]],
  ['nor an idle peer', { idleTimeoutMs: 40_000 }, ['39 s, pongs', 'stall 60 after reading', none]],
  ['no peer is dead while the server does not read; pings let TCP report who is gone', {}, [
    '35 s', ['ping 30'], 'pause', '90 s', ['ping 30', 'ping 66', 'ping 97'], 'resume', '19 s',
    ['ping 30', 'ping 66', 'ping 97', 'ping 128'], '3 s',
    ['ping 30', 'ping 66', 'ping 97', 'ping 128'], '1 s',
    ['ping 30', 'ping 66', 'ping 97', 'ping 128', 'dead 148']
  ]],
  ['nor idle', { ...noPings, idleTimeoutMs: 30_000 }, [
    '20 s', 'pause', '300 s', 'resume', '29 s', none, '1 s', ['idle 350']
  ]],
  ['the ping behind a large message has the time of three parts', {}, [
    'takes', '1 s', 'last part', '200 s', ['ping 32', 'dead 152']
  ]],
  ['who takes a part in time is alive, and has read it all with its next answer', {}, [
    'takes', ...part, ...part, ...part, 'last part', '141 s', 'bytes', '51 s',
    ['ping 30', 'ping 75', 'ping 120', 'ping 166', 'ping 307', 'dead 327']
  ]],
  ['only data messages keep a peer from being idle', { idleTimeoutMs: 60_000 }, [
    '59 s, pongs', 'message', '60 s, pongs', none, '1 s, pongs', ['idle 120']
  ]],
  ['messages that wait for 5 s for one callback are noticed', noPings, [
    '60 s', 'callback', '4 s', 'waits', none, '1 s', ['long 65']
  ]],
  ['not while the callback asks the peer, or the peer reads too slowly', noPings, [
    'callback', 'asks', 'waits', '60 s', 'returns', '60 s', none, 'callback', '5 s', ['long 125']
  ]],
  ['a peer in the way of another connection has 5 s', {}, [
    'in the way', '4 s', 'in the way', 'bytes', '29 s', ['ping 0'], 'bytes', 'in the way', '4 s',
    ['ping 0', 'ping 33'], '1 s', ['ping 0', 'ping 33', 'dead 38']
  ]],
  ['also after a large message, but not while the peer takes one', {}, [
    'takes', 'in the way', '20 s, takes', ['ping 0'], 'last part', '1 s', 'in the way', '5 s',
    ['ping 0', 'ping 21', 'dead 26']
  ]],
  ['also without other pings, but not while the server does not read', noPings, [
    'pause', 'in the way', '10 s', ['ping 0'], 'resume', 'in the way', '5 s',
    ['ping 0', 'ping 10', 'dead 15']
  ]],
  ['0 turns off pings', noPings, ['10000 s', none]],
  ['0 turns off their time limit', { heartbeatTimeoutMs: 0 }, ['10000 s', ['ping 30']]]
]

for (const [title, limits, steps] of ROWS) {
  void t.test(title, async (t) => {
    const { actions, run } = simulate(limits, false)
    for (const step of steps) {
      if (typeof step === 'string') run(step)
      else t.strictSame(actions, step.map((action) => action.replace(' ', ' at ')))
    }
  })
}

void t.test('text pings are answered in a pause, but not behind a large message', async (t) => {
  const { actions, run } = simulate(noPings, true)
  // As many answers as a peer may leave unread would end the connection.
  for (const step of ['pause', 'takes', '2000 s, takes']) run(step)
  t.strictSame(actions, [])
  for (const step of ['last part', '2 s']) run(step)
  t.strictSame(actions, ['answer at 2001', 'answer at 2002'])
})

void t.test('a check of many peers ends after a moment, and the next one goes on', async (t) => {
  const COUNT = 1_000_000
  const peer = { ending: true } as Connection
  let visited = 0
  const peers = (function * () {
    for (; visited < COUNT; visited++) yield peer
  })()
  t.notOk(checkConnections(0, 0, peers))
  t.ok(visited < COUNT / 2, `${visited} were checked first`)
  while (!checkConnections(0, 0, peers));
  t.equal(visited, COUNT)
})
