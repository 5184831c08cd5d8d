import t from 'tap'
import { PACKED_PAGES, readPage } from '../helpers/manual/pages.ts'

void t.test('every table has exactly one header row', async (t) => {
  const tables = PACKED_PAGES.flatMap((page) =>
    [...readPage(page).matchAll(/(?:^\|.*\n)+/gm)].map(([table]) => ({ page, table })))
  const malformed = tables
    .filter(({ table }) => !/^.*\n\|[ :|-]+\n/.test(table))
    .map(({ page, table }) => `${page}: ${table.split('\n')[0]}`)
  t.ok(tables.length > 50)
  t.strictSame(malformed, [])
})
