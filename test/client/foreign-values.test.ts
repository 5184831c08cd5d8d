// Values of a codec or of the application that are not what they seem.
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { simulate } from '../helpers/client/simulation.ts'
import { turns } from '../helpers/until.ts'

function withoutPrototype (_key: string, value: unknown): unknown {
  return value?.constructor === Object ? Object.assign(Object.create(null), value) : value
}

const bareJson = {
  opcode: 'text',
  encode: JSON.stringify,
  decode: (text: string) => JSON.parse(text, withoutPrototype)
} as const

const UNPRINTABLE: Record<string, [value: unknown, options: object]> = {
  'an object without a prototype': [{ x: 1 }, { codec: bareJson }],
  'an array of objects without a prototype': [[{ x: 1 }], { codec: bareJson }]
}

for (const [name, [value, options]] of Object.entries(UNPRINTABLE)) {
  void t.test(`delivers a message whose \`position\` or \`ref\` is ${name}`, async (t) => {
    const errors: unknown[] = []
    const onError = (error: unknown): void => { errors.push(error) }
    const { client, socket } = await simulate(t, { ...options, onError })
    const received: unknown[] = []
    client.on('moved', ({ n }) => received.push(n))
    socket.push({ event: 'moved', n: 1, position: value })
    socket.push({ event: 'moved', n: 2, ref: value })
    await turns()
    t.strictSame(received, [1, 2])
    t.strictSame(errors, [])
  })
}

void t.test('matches a response whose ref a codec has decoded as an object', async (t) => {
  const toInstance = (key: string, value: unknown): unknown =>
    key === 'ref' ? { toString: () => value } : value
  const codec = { ...bareJson, decode: (text: string) => JSON.parse(text, toInstance) }
  const { client, socket } = await simulate(t, { codec })
  const response = client.request({ event: 'list', ref: 'id-7' })
  socket.push({ event: 'listed', ref: 'id-7' })
  t.match(await response, { event: 'listed' })
})

void t.test('reports the rejection of a promise of another realm to onError', async (t) => {
  const Foreign = runInNewContext('Promise') as PromiseConstructor
  const errors: unknown[] = []
  const { client, socket } = await simulate(t, { onError: (error) => { errors.push(error) } })
  const failure = new Error('the listener has failed')
  client.on('said', () => Foreign.reject(failure))
  socket.push({ event: 'said' })
  await turns()
  t.strictSame(errors, [failure])
})

void t.test('does not start a lazy query that a listener happens to return', async (t) => {
  const { client, socket } = await simulate(t)
  let starts = 0
  const start = (): void => { starts++ }
  client.on('said', () => ({ then: start, catch: start }))
  socket.push({ event: 'said' })
  await turns()
  t.equal(starts, 0)
})
