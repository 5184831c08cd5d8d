import t from 'tap'
import { apiOf, openClient, type AnyClient } from '../../helpers/client/open-client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { until } from '../../helpers/until.ts'

const say = (client: AnyClient, text: string) => apiOf(client).say({ text }, { retry: true })

void t.test('replays missed messages from the position in the URL', async (t) => {
  const server = await startPlugin(t, 'recipes/away')
  const proxy = await startProxy(t, server.port)
  const ann = openClient(t, ({ position = '' }) =>
    `ws://127.0.0.1:${proxy.port}/ws/rooms/lobby?nick=ann&since=${position}`)
  const texts: string[] = []
  const recoveries: boolean[] = []
  ann.on('said', ({ text }: any) => texts.push(text))
  ann.on('joined', ({ recovered }: any) => recoveries.push(recovered))
  await say(ann, 'one')
  await until(() => texts.includes('one'))

  proxy.disconnect()
  await say(openClient(t, server.url('/ws/rooms/lobby?nick=bob')), 'two')
  proxy.reconnect()
  await say(ann, 'three')
  await until(() => texts.includes('three'))

  t.strictSame(texts, ['one', 'two', 'three'])
  t.strictSame(recoveries, [false, true])
})

void t.test('rejects a message that is too long, and accepts the next one', async (t) => {
  const server = await startPlugin(t, 'recipes/away')
  const client = openClient(t, server.url('/ws/rooms/lobby'))
  await t.rejects(say(client, 'x'.repeat(2001)), { name: 'ReplyError', statusCode: 400 })
  t.equal(await say(client, 'short'), null)
})
