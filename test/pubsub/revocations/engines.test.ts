import type { Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { turns } from '../../helpers/until.ts'
import { testEndings } from './two-nodes.ts'

/** Delays the calls for kept topics, so that a call for any other topic would overtake them. */
function delayed<Args extends [string, ...any[]], Result> (
  call: (...args: Args) => Promise<Result>
): (...args: Args) => Promise<Result> {
  return async (...args) => {
    if (args[0].startsWith('k:')) await turns()
    return call(...args)
  }
}

const ENGINES: Readonly<Record<string, (engine: any) => Engine>> = {
  'a log with appendOnce': (engine) =>
    ({ ...engine, log: { ...engine.log, appendOnce: delayed(engine.log.appendOnce) } }),
  'a log without appendOnce': ({ log, ...engine }) =>
    ({ ...engine, log: { ...log, append: delayed(log.append), appendOnce: undefined } }),
  'no log': (engine) => ({ ...engine, log: undefined, publish: delayed(engine.publish) })
}

for (const [name, wrap] of Object.entries(ENGINES)) {
  test(`an engine with ${name}, whose kept topics are slow`, async (t, clock) => {
    const network = new MemoryNetwork({ log: true })
    await testEndings(t, () => wrap(network.createEngine()), clock)
  })
}
