import t from 'tap'
import { readPage } from '../docs/pages.ts'

const { BUNDLES, measure } = require('../../scripts/size.js') as {
  readonly BUNDLES: Readonly<Record<string, string>>
  readonly measure: (contents: string) => number
}

// The budget of the client: 7 kB, minified and gzipped.
const MOST_BYTES = 7000

void t.test('the whole client has 7 kB at most', async (t) => {
  for (const [name, contents] of Object.entries(BUNDLES)) {
    const bytes = measure(contents)
    t.ok(bytes > 1000 && bytes <= MOST_BYTES, `${name}: ${bytes} bytes`)
  }
})

void t.test('docs/guides/client.md has the size of the whole client', async (t) => {
  const [, figure = ''] = /has ([\d ]+) bytes/.exec(readPage('docs/guides/client.md')) ?? []
  const [whole = ''] = Object.values(BUNDLES)
  const difference = Number(figure.replace(' ', '')) - measure(whole)
  t.ok(Math.abs(difference) < 20, `${figure} bytes, ${difference} too many`)
})
