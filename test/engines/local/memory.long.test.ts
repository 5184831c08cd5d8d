import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { encodeFrame, frameTypes } from '../../../src/engines/local/frames.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithoutLocal as skip } from '../../helpers/brokers/local-nodes.ts'
import { exhaustBufferPool, KIB, MIB, retainedBy, usedMemory } from '../../helpers/memory.ts'
import { until } from '../../helpers/until.ts'

// The peer is a raw socket that subscribes and then stops reading.
for (const payloadBytes of [KIB, 5 * KIB, MIB]) {
  void t.test(`a stalled peer holds 32 MiB of ${payloadBytes}-byte publications`, {
    skip
  }, async (t) => {
    const folder = createFolder(t)
    const { engine } = await startEngine(t, localEngine(folder))
    const peer = connect(join(folder, readdirSync(folder)[0] as string))
    t.teardown(() => peer.destroy())
    peer.write(encodeFrame(frameTypes.subscribe, 't'))
    await once(peer, 'data')
    peer.pause()
    const payload = Buffer.alloc(payloadBytes)
    const publish = async (totalBytes: number): Promise<void> => {
      const count = totalBytes / encodeFrame(frameTypes.publication, 't', payload).length
      const published: Array<Promise<void>> = []
      for (let i = 1; i <= count; i++) {
        exhaustBufferPool()
        published.push(engine.publish('t', payload))
        if (i % 1_000 === 0) await Promise.all(published.splice(0))
      }
      await Promise.all(published)
    }

    const retained = await retainedBy(() => publish(31 * MIB))
    t.ok(retained > 20 * MIB && retained < 36 * MIB, `${retained / MIB} MiB are retained`)

    const usedAtLimit = await usedMemory()
    await publish(4 * MIB)
    await until(async () => await usedMemory() < usedAtLimit - 20 * MIB, 'the memory is released')
    peer.resume()
    await until(() => peer.closed, 'the peer is disconnected')
  })
}
