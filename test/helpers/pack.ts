import { cp, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { PACKED_PAGES, PRODUCTION_APP, RECIPES, ROOT } from './manual/pages.ts'
import { runNpm } from './npm.ts'

/**
 * Packs the result of `npm run build` into a tarball in `dir`. It packs a copy, because `npm pack`
 * in the repository would rebuild dist while other tests read it.
 */
export async function pack (dir: string) {
  const stage = join(dir, 'stage')
  await mkdir(stage)
  for (const name of ['package.json', 'LICENSE', ...PACKED_PAGES]) {
    await cp(join(ROOT, name), join(stage, name))
  }
  await cp(join(ROOT, 'dist'), join(stage, 'dist'), { recursive: true })
  await cp(join(ROOT, 'docs/images'), join(stage, 'docs/images'), { recursive: true })
  for (const folder of [RECIPES, PRODUCTION_APP]) {
    await cp(join(ROOT, folder), join(stage, folder), { recursive: true })
  }
  const options = ['--json', '--ignore-scripts', '--pack-destination', dir]
  const [{ filename }] = JSON.parse(runNpm(stage, 'pack', ...options))
  return { tarball: join(dir, filename) }
}
