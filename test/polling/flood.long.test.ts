import t from 'tap'
import { connect } from '../helpers/client.ts'
import { KIB, MIB } from '../helpers/memory.ts'
import { dial, falseToken, headOf, openSocket, RawConnection } from '../helpers/polling/server.ts'
import { startServerProcess } from '../helpers/server-process.ts'
import { until } from '../helpers/until.ts'

void t.test('nodes with a heap of 64 MiB serve their clients during a flood', async (t) => {
  const flags = ['--max-old-space-size=64', '--expose-gc']
  const server = await startServerProcess(t, 'polling-nodes.js', flags)
  const firstUrl = `http://127.0.0.1:${server.port}/`
  const secondUrl = await server.ask<string>('secondUrl')
  const { token } = await RawConnection.open(secondUrl)
  const sender = dial(t, firstUrl)
  const subscriber = await connect(t, secondUrl)
  await sender.opened()
  const before = await server.ask<number>('usedMemory')

  // 36 MiB of bodies that never end, and 37 MiB of sends whose tokens name the other node.
  for (let count = 0; count < 600; count++) {
    openSocket(t, server.port).socket.write(headOf(64 * KIB) + 'x'.repeat(60 * KIB))
  }
  const statuses = new Set<number>()
  const bytes = Buffer.alloc(64 * KIB)
  const ROUNDS = 6
  for (let round = 0; round < ROUNDS; round++) {
    sender.client.send({ round })
    await Promise.all(Array.from({ length: 100 }, async (_, number) => {
      const forged = new RawConnection(firstUrl, falseToken(token, round * 100 + number))
      statuses.add((await forged.send(0, bytes)).status)
    }))
  }

  await until(() => subscriber.received.length === ROUNDS)
  t.strictSame(subscriber.received, Array.from({ length: ROUNDS }, (_, n) => `{"round":${n}}`))
  t.strictSame(sender.codes, [])
  t.ok(statuses.has(410))
  t.strictSame([...statuses].filter((status) => ![410, 429, 503].includes(status)), [])
  t.equal(await server.ask('lostPublications'), 0)
  const growth = await server.ask<number>('usedMemory') - before
  t.ok(growth < 28 * MIB, `the memory has grown by ${growth} bytes`)
})
