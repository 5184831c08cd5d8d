import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PACKED_PAGES, readPage, RECIPES, ROOT } from '../../helpers/manual/pages.ts'

void t.test('the page of each recipe that takes a pool links to its listeners', async (t) => {
  const recipes = readdirSync(join(ROOT, RECIPES))
    .filter((name) => name.endsWith('.ts'))
    .filter((name) => /from '(pg|kysely)'/.test(readPage(`${RECIPES}/${name}`)))
  const linkingPages = PACKED_PAGES.map(readPage)
    .filter((page) => page.includes('[`error` listeners](../../docs/deployment/postgresql.md)'))
  t.ok(recipes.length >= 7, 'the recipes are found')
  t.strictSame(recipes.filter((name) => !linkingPages.some((page) => page.includes(name))), [])
})

void t.test('the manual mentions `query_timeout` only to warn of it', async (t) => {
  const advice = PACKED_PAGES.filter((path) => path.startsWith('docs/'))
    .flatMap((path) => readPage(path).split('\n'))
    .filter((line) => /(?<!not set )`query_timeout`/.test(line))
  t.strictSame(advice, [])
})
