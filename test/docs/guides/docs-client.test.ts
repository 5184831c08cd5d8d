// Runs the first example of the guide "Client".
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { openClient } from '../../helpers/example/plugins.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { startUntyped } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

void t.test('the client sends its message, and prints the response', async (t) => {
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: ({ text }, _state, ws) => ws.push({ event: 'said', from: 'ann', text })
    }
  })
  const printed: string[] = []
  await runBlock('guides/client', 'chatRoute', {
    connect: (_url: string, options: object) => openClient(t, url('/'), options),
    console: { log: (line: string) => printed.push(line) }
  })
  await until(() => printed.length > 0)
  t.strictSame(printed, ['ann: hello'])
})
