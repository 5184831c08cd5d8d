import t from 'tap'
import * as v from 'valibot'
import { serve, warningsOf } from './libraries.ts'
import { procedure } from './server.ts'

void t.test('all file marks of a call share one budget for searching its schema', async (t) => {
  let lookUps = 0
  const Tree: v.GenericSchema = v.record(v.string(), v.lazy(() => {
    lookUps++
    return Tree
  }))
  const save = procedure.mutation({ input: Tree, handler: () => 'saved' })
  const { connectPeer, logs } = await serve(t, 'valibot', { save })
  const peer = await connectPeer()

  const names = Array.from({ length: 32 }, (_, index) => `file${index}`)
  let input: object = Object.fromEntries(names.map((name) => [name, {}]))
  let marks: object = Object.fromEntries(names.map((name) => [name, 1]))
  for (let depth = 0; depth < 200; depth++) {
    input = { child: input }
    marks = { child: marks }
  }
  peer.send({ $call: 'save', ref: 1, input, $files: { input: marks } })
  t.equal((await peer.next()).result, 'saved')
  t.ok(lookUps < 1_000, `${lookUps} look-ups`)
  t.equal(warningsOf(logs).length, 1)
})
