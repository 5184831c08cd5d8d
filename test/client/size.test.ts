import t from 'tap'

const { BUNDLES, measure } = require('../../scripts/size.js') as {
  readonly BUNDLES: Readonly<Record<string, string>>
  readonly measure: (contents: string) => number
}

/** An alarm for accidental growth, such as an import of server code. */
const MAX_GZIPPED_BYTES = 7 * 1024

const wholeBytes = measure(BUNDLES['whole client'] as string)

void t.test('the client, including join, is at most 7 KiB minified and gzipped', async (t) => {
  t.ok(wholeBytes > 1000 && wholeBytes <= MAX_GZIPPED_BYTES, `${wholeBytes} bytes`)
})

void t.test('a bundler leaves join out when it is not imported', async (t) => {
  const bytes = measure(BUNDLES['connect and send'] as string)
  t.ok(bytes < wholeBytes - 400, `${bytes} of ${wholeBytes} bytes`)
})
