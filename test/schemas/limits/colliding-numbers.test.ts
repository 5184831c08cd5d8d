// V8 hashes numbers without a seed, so a `Map` of numbers from a client can take quadratic time.
import { scope } from 'arktype'
import t from 'tap'
import { procedure, start } from '../../helpers/procedures/server.ts'

const FIRST = 1_000_000_000
const NUMBERS = Array.from({ length: 20_000 }, (_, index) => FIRST + index)

const SCHEMAS = {
  uniqueItems: { type: 'array', uniqueItems: true },
  'a recursive type of ArkType': scope({ json: 'number | json[]' }).export().json
}

for (const [name, input] of Object.entries(SCHEMAS)) {
  void t.test(`${name} collects no numbers as the keys of a Map`, async (t) => {
    const { peer } = await start(t, { save: procedure.query({ input, handler: () => 'valid' }) })
    const { set } = Map.prototype
    let largest = 0
    t.teardown(() => { Reflect.set(Map.prototype, 'set', set) })
    Reflect.set(Map.prototype, 'set', function (this: Map<any, any>, key: any, value: any) {
      if (typeof key === 'number' && key >= FIRST) largest = Math.max(largest, this.size)
      return set.call(this, key, value)
    })

    t.equal((await peer.ask('save', NUMBERS)).result, 'valid')
    t.ok(largest < 10, `${largest} keys`)
  })
}
