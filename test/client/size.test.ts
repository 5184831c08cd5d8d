import t from 'tap'

const { BUNDLES, measure } = require('../../scripts/size.js') as {
  readonly BUNDLES: Readonly<Record<string, string>>
  readonly measure: (contents: string) => number
}

void t.test('a bundler leaves out the functions that are not imported', async (t) => {
  const wholeBytes = measure(BUNDLES['whole client'] as string)
  const bytes = measure(BUNDLES['connect and send'] as string)
  t.ok(bytes < wholeBytes - 400, `${bytes} of ${wholeBytes} bytes`)
})
