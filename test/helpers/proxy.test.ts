import { execFileSync } from 'node:child_process'
import t from 'tap'
import { startRedis } from './brokers.ts'
import { skipWithout } from './browser.ts'
import { startProxy } from './proxy.ts'

const PING = `
  const socket = net.connect(process.argv[1], '127.0.0.1', () => socket.write('PING\\r\\n'))
  socket.on('data', (data) => process.stdout.write(data, () => process.exit()))`

void t.test('forwards while the process of the test is blocked', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const proxy = await startProxy(t, (await startRedis(t)).port)
  const options = { encoding: 'utf8', env: {}, timeout: 20_000 } as const
  t.equal(execFileSync(process.execPath, ['-e', PING, `${proxy.port}`], options), '+PONG\r\n')
})
