import t, { type Test } from 'tap'
import type { AsyncApiMessage } from '../../src/asyncapi/index.ts'
import { describe, diagnose } from './documents.ts'

const UP = { event: 'up' }
const DOWN = { event: 'down' }
const DIRECTION = { type: 'string', enum: ['up', 'down', 'hold'] }

function objectOf (properties: object, more: object = {}): object {
  return { type: 'object', properties, required: Object.keys(properties), ...more }
}

/** Describes a route that receives `move` or `stop`, and checks that the document is valid. */
async function describeLift (t: Test, move: object, stop = objectOf({ event: { const: 'stop' } })) {
  const { document } = await describe(t, (app) => {
    const schema = { websocket: { receive: { anyOf: [move, stop] } } }
    app.get('/lift', { schema, websocketHandler: { handleIn () {} } })
  })
  t.strictSame(await diagnose(document), [], "AsyncAPI's parser accepts the document")
  const { messages } = document.channels['lift']!
  const moves = DIRECTION.enum.map((name) => messages[`receive.${name}`]!)
  return { document, messages, moves }
}

function examplesOf ({ examples }: AsyncApiMessage): unknown {
  return examples?.map(({ payload }) => payload)
}

function importPage (name: string): Promise<any> {
  return import(`../../src/asyncapi/page/${name}.mjs`)
}

void t.test('lists an example only under the message that it belongs to', async (t) => {
  const { moves } = await describeLift(t, objectOf({ event: DIRECTION }, { examples: [UP, DOWN] }))
  t.strictSame(moves.map(examplesOf), [[UP], [DOWN], undefined])
  t.strictSame(moves.map(({ payload }) => payload['examples']), [[UP], [DOWN], undefined])
})

void t.test('keeps the key of a message that has no example of its own', async (t) => {
  const { messages } = await describeLift(t, objectOf({ event: DIRECTION }, { examples: [UP] }))
  t.strictSame(Object.keys(messages), [
    'receive.up', 'receive.down', 'receive.hold', 'receive.stop', 'send.text', 'send.binary'
  ])
})

void t.test('divides the examples of the discriminator itself', async (t) => {
  const { moves } = await describeLift(t, objectOf({ event: { ...DIRECTION, examples: ['up'] } }))
  t.strictSame(moves.map(({ payload }) => payload['properties']), [
    { event: { type: 'string', const: 'up', examples: ['up'] } },
    { event: { type: 'string', const: 'down' } },
    { event: { type: 'string', const: 'hold' } }
  ])
})

void t.test('divides the examples of a component, and leaves the component whole', async (t) => {
  const move = objectOf({ event: DIRECTION }, { $id: 'Move', examples: [UP, DOWN] })
  const { document, moves } = await describeLift(t, move)
  t.strictSame(moves.map(examplesOf), [[UP], [DOWN], undefined])
  t.strictSame(document.components.schemas['Move']?.['examples'], [UP, DOWN])
})

void t.test('divides examples by a nested discriminator', async (t) => {
  const { moves } = await describeLift(
    t,
    objectOf({ head: objectOf({ event: DIRECTION }) }, { examples: [{ head: UP }] }),
    objectOf({ head: objectOf({ event: { const: 'stop' } }) })
  )
  t.strictSame(moves.map(examplesOf), [[{ head: UP }], undefined, undefined])
})

for (const [source, move] of Object.entries({
  example: objectOf({ event: DIRECTION }, { examples: [UP] }),
  default: objectOf({ event: { ...DIRECTION, default: 'up' } })
})) {
  void t.test(`the page does not generate a sample from a sibling's ${source}`, async (t) => {
    const { document, moves } = await describeLift(t, move)
    const { Model } = await importPage('model')
    const { sample } = await importPage('sample')
    const samples = moves.map(({ payload }) => sample(payload, new Model(document)))
    t.strictSame(samples, [UP, DOWN, { event: 'hold' }])
  })
}
