import t from 'tap'
import { LeanMap } from '../../src/server/maps.ts'

const KEYS = ['', 'a', {}]
const STEPS = 6

void t.test('a LeanMap equals a Map after every sequence of six changes', (t) => {
  const choices = 2 * KEYS.length
  const describe = (map: Map<string | object, number> | LeanMap<string | object, number>): string =>
    JSON.stringify([
      map.size, [...map.keys()], [...map.values()], [...map.entries()],
      KEYS.map((key) => [map.has(key), map.get(key)])
    ])
  const differing: number[] = []
  for (let sequence = 0; sequence < choices ** STEPS; sequence++) {
    const lean = new LeanMap<string | object, number>()
    const model = new Map<string | object, number>()
    for (let step = 0; step < STEPS; step++) {
      const choice = Math.floor(sequence / choices ** step) % choices
      const key = KEYS[choice >> 1] as string | object
      if (choice % 2 === 0) for (const map of [lean, model]) map.set(key, step)
      else if (lean.delete(key) !== model.delete(key)) differing.push(sequence)
    }
    if (describe(lean) !== describe(model)) differing.push(sequence)
  }
  t.strictSame(differing, [])
  t.end()
})
