import type { Duplex } from 'node:stream'
import t from 'tap'
import { startManual } from '../helpers/manual-link.ts'
import { closeFrame, text } from '../helpers/raw.ts'
import { until } from '../helpers/until.ts'

void t.test('every chunk that a paused socket has buffered is parsed when it fails', async (t) => {
  const handled: unknown[] = []
  let socket!: Duplex
  const { client, ws, reasons } = await startManual(t, {}, {
    init ({ request }) { socket = request.raw.socket },
    handleIn ({ data }) { handled.push(data) }
  })
  ws.pause()
  for (const chunk of [text('a'), text('b'), text('c'), closeFrame(4000)]) await client.send(chunk)
  t.strictSame(handled, [])

  socket.destroy()
  await until(() => reasons.length > 0)
  t.strictSame(handled, ['a', 'b', 'c'])
  t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: '' }])
})
