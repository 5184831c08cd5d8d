import { runInNewContext } from 'node:vm'
import t from 'tap'
import { readStream } from '../../../src/client/index.ts'
import { simulate, track } from '../../helpers/client/simulation.ts'
import { lastCall, simulateApi } from './procedure-simulation.ts'

const ISO = '2030-01-02T03:04:05.000Z'
const DATE = new Date(ISO)

void t.test('marks the dates of an input, and only those', async (t) => {
  const { sim, api } = await simulateApi(t)
  const marksOf = (input: unknown): unknown => {
    track(api.cards.move(input))
    return lastCall(sim)['$dates']
  }
  t.strictSame(marksOf(DATE), { input: 1 })
  t.equal(lastCall(sim)['input'], ISO)
  t.strictSame(marksOf({ text: ISO, rows: [{}, { at: DATE }] }), {
    input: { rows: { 1: { at: 1 } } }
  })
  t.strictSame(marksOf({ toJSON: () => ({ at: DATE }) }), { input: { at: 1 } })
  t.strictSame(marksOf(runInNewContext('new Date(0)')), { input: 1 }, 'of another realm')
  t.equal(marksOf({ text: ISO }), undefined)
})

void t.test('rejects an input that JSON would change, and names the field', async (t) => {
  const { sim, api } = await simulateApi(t)
  const circular: unknown[] = []
  circular.push(circular)
  await t.rejects(api.cards.move({ at: new Date(NaN) }), /input\/at is an invalid Date/)
  await t.rejects(api.cards.move({ tags: [new Set()] }), /cannot hold the Set at input\/tags\/0/)
  await t.rejects(api.cards.move(new Map()), /cannot hold the Map at input/)
  await t.rejects(api.cards.move(Buffer.from('a')), /cannot hold the Uint8Array at input/)
  await t.rejects(api.cards.move(circular), /input is circular/)
  await t.rejects(readStream(api.cards.words, new Map()).next(), /cannot hold the Map/)
  t.strictSame(sim.socket.sent, [])
})

void t.test('revives the dates of results, messages and errors', async (t) => {
  const { sim, api } = await simulateApi(t)
  const listed = api.cards.list(1)
  const result = [{ at: ISO, text: ISO }]
  sim.socket.push({ $reply: lastCall(sim).ref, result, $dates: { result: { 0: { at: 1 } } } })
  t.strictSame(await listed, [{ at: DATE, text: ISO }])

  const next = readStream(api.cards.words, 1).next()
  sim.socket.push({ $to: lastCall(sim).ref, $message: ISO, $dates: { $message: 1 } })
  t.strictSame((await next).value, DATE)

  const moved = track(api.cards.move(1))
  const error = { statusCode: 400, code: 'LATE', message: 'Late', data: ISO }
  sim.socket.push({ $reply: lastCall(sim).ref, error, $dates: { error: { data: 1 } } })
  await sim.settle()
  t.strictSame(moved.error.data, DATE)
})

void t.test('ignores marks that do not lead to a date in the payload', async (t) => {
  const { sim, api } = await simulateApi(t)
  const listed = api.cards.list(1)
  const result = { count: 1, word: 'soon', nested: null }
  const marks = { count: 1, word: 1, nested: { at: 1 }, missing: 1, constructor: { name: 1 } }
  sim.socket.push({ $reply: lastCall(sim).ref, result, $dates: { $reply: 1, result: marks } })
  t.strictSame(await listed, result)
  t.equal(Object.name, 'Object')
})

void t.test('leaves the fields of procedures alone in a client without an api', async (t) => {
  const messages: unknown[] = []
  const sim = await simulate(t, { onMessage: (message) => messages.push(message) })
  const message = { $to: 'ann', $message: ISO, $dates: { $message: 1 } }
  sim.socket.push(message)
  t.strictSame(messages, [message])
})
