import t from 'tap'
import { topic, typed, type Websock } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

const NAME = 'ticket 1'
const kept = topic(NAME, { keep: { messages: 10, ms: 60_000 } })

type Step = 'follow' | 'unfollow' | 'subscribe' | 'unsubscribe' | 'track'

async function start (t: Teardown) {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      async handleIn (steps: Step[], _state, ws) {
        if (steps.includes('subscribe')) ws.subscribe(NAME)
        if (steps.includes('track')) ws.track(NAME, 'ann')
        if (steps.includes('follow')) await ws.follow(kept)
        if (steps.includes('unsubscribe')) ws.unsubscribe(NAME)
        if (steps.includes('unfollow')) ws.unsubscribe(kept)
        return ws.push({ done: true })
      }
    }
  })
  /** Connects a client whose handler makes these calls. */
  const connectWith = async (...steps: Step[]): Promise<void> => {
    await (await connect(t, server.url('/'))).ask(steps)
    await turns()
  }
  return { websock: server.app.websock, logs: server.logs, connectWith }
}

const CALLS_BY_NAME: Readonly<Record<string, (websock: Websock) => unknown>> = {
  broadcast: (websock) => websock.broadcast(NAME, { text: 'paid' }),
  publish: (websock) => websock.publish(NAME, { text: 'paid' }),
  subscriptionReady: (websock) => websock.subscriptionReady(NAME)
}

for (const [call, callByName] of Object.entries(CALLS_BY_NAME)) {
  void t.test(`${call} with the name of a followed topic warns once`, async (t) => {
    const { websock, logs, connectWith } = await start(t)
    await connectWith('follow')
    for (let n = 0; n < 2; n++) await callByName(websock)
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, topic: NAME, call, msg: /named by a string/ })
  })
}

void t.test('subscribing to the name instead of following warns at a broadcast', async (t) => {
  const { websock, logs, connectWith } = await start(t)
  await connectWith('subscribe')
  for (let n = 0; n < 2; n++) await websock.broadcast(kept, { n })
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, topic: NAME, msg: /call `ws.follow`/ })
})

void t.test('unsubscribing by name warns if the connection still follows', async (t) => {
  const { logs, connectWith } = await start(t)
  await connectWith('subscribe', 'follow', 'unsubscribe')
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, topic: NAME, msg: /still follows/ })
})

void t.test('unsubscribing from both topics logs nothing', async (t) => {
  const { logs, connectWith } = await start(t)
  await connectWith('follow')
  await connectWith('subscribe', 'follow', 'unsubscribe', 'unfollow')
  t.strictSame(logs, [])
})

void t.test('using a plain and a kept topic of one name logs nothing', async (t) => {
  const { websock, logs, connectWith } = await start(t)
  const sendToBoth = async (): Promise<void> => {
    await websock.broadcast(kept, { text: 'hello' })
    websock.broadcast(NAME, { typing: true })
  }
  await sendToBoth()
  await connectWith('subscribe', 'follow')
  await sendToBoth()
  t.strictSame(logs, [])
})

void t.test('a plain topic whose subscribers have left is still deliberate', async (t) => {
  const { websock, logs, connectWith } = await start(t)
  await connectWith('follow')
  await connectWith('subscribe', 'unsubscribe')
  websock.broadcast(NAME, { typing: true })
  t.strictSame(logs, [])
})

void t.test('subscribing to the name for presence logs nothing', async (t) => {
  const { websock, logs, connectWith } = await start(t)
  await connectWith('subscribe', 'track')
  await websock.broadcast(kept, { text: 'hello' })
  t.strictSame(logs.filter(({ msg }) => /kept topic/.test(msg)), [])
})

void t.test('a listener on the plain topic logs nothing', async (t) => {
  const { websock, logs } = await start(t)
  websock.subscribe(NAME, { handleInfo () {} })
  await websock.broadcast(kept, { text: 'hello' })
  t.strictSame(logs, [])
})
