import { buildSync } from 'esbuild'
import { ROOT } from '../manual/pages.ts'
import type { App } from '../server.ts'

/** Bundles TypeScript for a browser, with the built package. */
export function bundle (contents: string): string {
  const { outputFiles } = buildSync({
    stdin: { contents, loader: 'ts', resolveDir: ROOT }, bundle: true, write: false
  })
  return outputFiles[0]!.text
}

/** Returns a `prepare` function that serves a page with this body and script at `/`. */
export function servePage (body: string, script: string): (app: App) => void {
  const html = `<!doctype html>${body}<script src="/page.js"></script>`
  return (app) => {
    app.get('/', (_request, reply) => reply.type('text/html').send(html))
    app.get('/page.js', (_request, reply) => reply.type('text/javascript').send(script))
  }
}
