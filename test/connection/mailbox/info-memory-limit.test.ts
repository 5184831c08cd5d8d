import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { TerminateReason, WebsocketOptions } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { KIB, MIB, usedMemory } from '../../helpers/memory.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** More than the kernel buffers for a client that does not read. */
const DOWNLOAD = Buffer.alloc(16 * MIB)
/** With these options, queued infos may use 4 MiB. */
const LIMITS = { maxBufferedBytes: 128 * KIB, maxMailboxBytes: 128 * KIB, closeTimeoutMs: 50 }

/** Connects a subscriber of `camera` that stops reading in the middle of a large result. */
async function connectSlowReader (t: Teardown, options: WebsocketOptions = {}) {
  const seen = { isDownloading: false, infos: 0, reasons: [] as TerminateReason[] }
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('camera') },
    handleIn: (_message, _state, ws) => {
      seen.isDownloading = true
      return ws.push(DOWNLOAD)
    },
    handleInfo: () => { seen.infos++ },
    terminate: (reason) => { seen.reasons.push(reason) }
  }, { ...LIMITS, ...options })
  const client = await connect(t, server.url('/'))
  const download = async (): Promise<void> => {
    seen.isDownloading = false
    client.socket.pause()
    client.send('download')
    await until(() => seen.isDownloading)
  }
  const publish = async (count: number, createInfo: () => unknown): Promise<void> => {
    for (let n = 0; n < count; n++) {
      server.app.websock.publish('camera', createInfo())
      await nextTurn()
    }
  }
  await download()
  return { client, seen, download, publish }
}

const createImage = (): Buffer => Buffer.alloc(100 * KIB)

class Snapshot {
  readonly image = createImage()
}

const SNAPSHOTS: Record<string, () => unknown> = {
  strings: () => ({ image: createImage().toString('latin1') }),
  buffers: createImage,
  'small slices of large buffers': () => createImage().subarray(0, 10),
  'arrays of objects': () => Array.from({ length: 2000 }, (_none, x) => ({ x, y: x })),
  maps: () => new Map([['image', createImage()]]),
  'class instances': () => new Snapshot()
}

for (const [kind, createSnapshot] of Object.entries(SNAPSHOTS)) {
  void t.test(`closes a slow reader whose queued infos use too much memory: ${kind}`, async (t) => {
    const { seen, publish } = await connectSlowReader(t)
    await publish(100, createSnapshot)
    t.match(seen.reasons, [{ type: 'error', code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }])
  })
}

void t.test('closes a slow reader whose handler waits in ws.drained()', async (t) => {
  const reasons: TerminateReason[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('camera') },
    async handleInfo (_info, _state, ws) {
      ws.send(DOWNLOAD)
      await ws.drained()
    },
    terminate: (reason) => { reasons.push(reason) }
  }, LIMITS)
  const client = await connect(t, server.url('/'))
  client.socket.pause()
  for (let n = 0; n < 100; n++) {
    server.app.websock.publish('camera', createImage())
    await nextTurn()
  }
  t.match(reasons, [{ type: 'error', code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }])
})

void t.test('the memory retained for a slow reader stays near the limit', async (t) => {
  const { seen, publish } = await connectSlowReader(t)
  const before = await usedMemory()
  let peak = 0
  for (let round = 0; round < 15 && seen.reasons.length === 0; round++) {
    await publish(10, createImage)
    peak = Math.max(peak, await usedMemory() - before)
  }
  t.match(seen.reasons, [{ code: 1013 }], 'the limit was reached')
  t.ok(peak < 6 * MIB, `at most ${peak} bytes were retained`)
})

void t.test('a slow download succeeds, and infos that arrive meanwhile are handled', async (t) => {
  const { client, seen, publish } = await connectSlowReader(t)
  await publish(2000, () => ({ type: 'revoked', user: 'ada' }))
  client.socket.resume()
  t.equal((await client.next()).length, DOWNLOAD.length)
  await until(() => seen.infos === 2000)
  t.strictSame(seen.reasons, [])
})

void t.test('handled infos no longer count towards the limit', async (t) => {
  const { client, seen, download, publish } = await connectSlowReader(t)
  await publish(30, createImage)
  client.socket.resume()
  await until(() => seen.infos === 30)
  await download()
  await publish(30, createImage)
  t.strictSame(seen.reasons, [])
})

void t.test('a large object that many infos share counts once', async (t) => {
  const { seen, publish } = await connectSlowReader(t)
  const world = { terrain: Buffer.alloc(8 * MIB), self: {} }
  world.self = world
  await publish(100, () => ({ type: 'changed', world }))
  t.strictSame(seen.reasons, [])
})

void t.test('measuring an info does not call its getters', async (t) => {
  const { publish } = await connectSlowReader(t)
  let calls = 0
  await publish(1, () => ({ get lazy () { return ++calls } }))
  t.equal(calls, 1, 'only `publish` reads it')
})

for (const slowPeer of ['drop', 'wait'] as const) {
  void t.test(`slowPeer '${slowPeer}' delivers every info to a slow reader`, async (t) => {
    const { client, seen, publish } = await connectSlowReader(t, { slowPeer })
    await publish(100, createImage)
    client.socket.resume()
    await until(() => seen.infos === 100)
    t.strictSame(seen.reasons, [])
  })
}
