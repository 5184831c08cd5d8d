// Runs the server and the pages of the React guide and its recipes. The pages run in Chromium.
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, join } from 'node:path'
import { build, type BuildOptions, type Plugin } from 'esbuild'
import Fastify from 'fastify'
import type { Page } from 'playwright-core'
import { compile as compileSvelte } from 'svelte/compiler'
import t, { type Test } from 'tap'
import { compileScript, parse } from 'vue/compiler-sfc'
import { createProcedure, typed } from '../../../src/index.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startProgram } from '../../helpers/example.ts'
import { namedBlocksOf, readPage } from '../../helpers/manual/pages.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { listen, startServer } from '../../helpers/server.ts'
import { gate, untilAnswered } from '../../helpers/until.ts'

const require = createRequire(import.meta.url)
const skip = skipWithout('chromium')
const pages = [
  'docs/guides/react.md',
  'example/recipes/react-app.md',
  'example/recipes/vue-svelte-angular.md'
].map(readPage).join('')
const blocks = new Map(namedBlocksOf(pages).map(({ name, text }) => [name, text]))

// The same components, with a room as a prop.
blocks.set('room.vue', blocks.get('notes.vue')!
  .replace('const notes', "const props = defineProps(['room']); $&")
  .replace('watch, undefined', 'watch, props.room'))
blocks.set('room.svelte', blocks.get('notes.svelte')!
  .replace('let notes', () => 'const { room } = $props(); let notes')
  .replace('watch, undefined', 'watch, room'))

// The folder is inside the repository, so its files can import the package and its dependencies.
const folder = t.testdir({
  ...Object.fromEntries(blocks),
  'server.mts': blocks.get('server.ts')!.replace(
    'await app.listen({ port: 3000 })',
    "console.log(await app.listen({ host: '127.0.0.1', port: 0 }))"
  ),
  'ssr-notes.tsx': blocks.get('notes.tsx')!.replace('./api.ts', './ssr-api.ts'),
  'ssr-connection.tsx': blocks.get('connection.tsx')!.replace('./api.ts', './ssr-api.ts'),
  'ssr-page.tsx': `
    import { Connection } from './ssr-connection.tsx'
    import { Notes } from './ssr-notes.tsx'
    export const page = <><Connection /><Notes /></>`
})

/** How each framework renders the guide's component on a server, and hydrates it. */
const FRAMEWORKS = {
  React: {
    render: `
      import { renderToString } from 'react-dom/server'
      import { page } from './ssr-page.tsx'
      export const render = () => renderToString(page)`,
    hydrate: `
      import { hydrateRoot } from 'react-dom/client'
      import { page } from './ssr-page.tsx'
      hydrateRoot(document.getElementById('root'), page)`,
    statuses: { first: 'Offline', live: 'Online', stale: 'Offline' }
  },
  Vue: {
    render: `
      import { createSSRApp } from 'vue'
      import { renderToString } from 'vue/server-renderer'
      import Notes from './notes.vue'
      export const render = () => renderToString(createSSRApp(Notes))`,
    hydrate: `
      import { createSSRApp } from 'vue'
      import Notes from './notes.vue'
      createSSRApp(Notes).mount('#root')`,
    statuses: { first: 'joining', live: 'live', stale: 'stale' }
  },
  Svelte: {
    render: `
      import { render as renderComponent } from 'svelte/server'
      import Notes from './notes.svelte'
      export const render = () => renderComponent(Notes).body`,
    hydrate: `
      import { hydrate } from 'svelte'
      import Notes from './notes.svelte'
      hydrate(Notes, { target: document.getElementById('root'), recover: false })`,
    statuses: { first: 'joining', live: 'live', stale: 'stale' }
  }
}

/** How each framework mounts its component in the room `first`, and changes that prop. */
const ROOM_PAGES = {
  Vue: `
    import { createApp, h, ref } from 'vue'
    import Room from './room.vue'
    const room = ref('first')
    window.enter = (name) => { room.value = name }
    createApp(() => h(Room, { room: room.value })).mount('#root')`,
  Svelte: `
    import { createClassComponent } from 'svelte/legacy'
    import component from './room.svelte'
    const target = document.getElementById('root')
    const app = createClassComponent({ component, target, props: { room: 'first' } })
    window.enter = (room) => app.$set({ room })`
}

function compileComponents (isServer: boolean): Plugin {
  return {
    name: 'components',
    setup (bundler) {
      bundler.onLoad({ filter: /\.svelte$/ }, ({ path }) => {
        const options = { generate: isServer ? 'server' : 'client' } as const
        const { js } = compileSvelte(blocks.get(basename(path))!, options)
        return { contents: js.code }
      })
      bundler.onLoad({ filter: /\.vue$/ }, ({ path }) => {
        const { descriptor } = parse(blocks.get(basename(path))!)
        const options = { id: 'notes', inlineTemplate: true, templateOptions: { ssr: isServer } }
        return { contents: compileScript(descriptor, options).content }
      })
    }
  }
}

async function bundle (contents: string, options: BuildOptions = {}): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: folder },
    bundle: true,
    jsx: 'automatic',
    plugins: [compileComponents(options.platform === 'node')],
    ...options,
    write: false
  })
  return outputFiles[0]!.text
}

/** Starts the guide's server, and opens a page that reaches it through a proxy. */
async function open (t: Test, script: string, html = '') {
  await build({ entryPoints: [join(folder, 'server.mts')], outfile: join(folder, 'server.mjs') })
  const server = await startProgram(t, ['node', 'server.mjs'], folder)
  return openWithServer(t, server.port, script, html)
}

async function openWithServer (t: Test, port: number, script: string, html = '') {
  const network = await startProxy(t, port)

  const pages = Fastify({ forceCloseConnections: true })
  t.teardown(() => pages.close())
  pages.get('/main.js', (_request, reply) => {
    const linked = script.replaceAll('localhost:3000', `127.0.0.1:${network.port}`)
    return reply.type('text/javascript; charset=utf-8').send(linked)
  })
  pages.get('/favicon.ico', (_request, reply) => reply.code(204).send())
  pages.get('/', (_request, reply) => {
    const body = `<div id="root">${html}</div><script src="/main.js"></script>`
    return reply.type('text/html; charset=utf-8').send(body)
  })
  return { network, ...await openPage(t, (await listen(pages)).http('/')) }
}

async function shows (t: Test, page: Page, selector: string, expected: string[]): Promise<void> {
  const isExpected = (texts: string[]): boolean => texts.join('\n') === expected.join('\n')
  const texts = await untilAnswered(() => page.locator(selector).allTextContents(), isExpected)
  t.strictSame(texts, expected, selector)
}

void t.test('a file that two pages show is the same on both', async (t) => {
  t.strictSame(namedBlocksOf(pages).filter(({ name, text }) => text !== blocks.get(name)), [])
})

void t.test('the page works with React', { skip }, async (t) => {
  const script = await bundle("import './main.tsx'")
  const { page, problems, network } = await open(t, script)
  await shows(t, page, '[role=status]', ['Online'])

  for (const text of ['milk', 'eggs']) {
    await page.getByLabel('Note', { exact: true }).fill(text)
    await page.getByRole('button', { name: 'Add' }).click()
    await page.waitForSelector('[aria-label=Note][value=""]')
  }
  await shows(t, page, '[aria-label=Notes] li', ['milk', 'eggs'])
  await shows(t, page, '[aria-label=Archive] li', ['milk', 'eggs'])
  await page.getByLabel('Search').fill('gg')
  await shows(t, page, '[aria-label=Results] li', ['eggs'])
  await page.getByRole('button', { name: 'Export' }).click()
  await shows(t, page, 'pre', ['milk\neggs\n'])
  t.strictSame(problems, [])

  network.disconnect()
  await shows(t, page, '[aria-label=Notes] p', ['These notes may be out of date.'])
  await shows(t, page, '[role=status]', ['Offline'])
  network.reconnect()
  await shows(t, page, '[aria-label=Notes] p', [])
})

for (const [name, { render, hydrate, statuses }] of Object.entries(FRAMEWORKS)) {
  void t.test(`the ${name} component renders on a server, and hydrates`, { skip }, async (t) => {
    const renderer = join(folder, `render-${name}.cjs`)
    writeFileSync(renderer, await bundle(render, { platform: 'node' }))
    const html: string = await require(renderer).render()
    t.match(html, `<p role="status">${statuses.first}</p>`)

    const addNote = "import { api } from './ssr-api.ts'; window.addNote = api.notes.add"
    const { page, problems, network } = await open(t, await bundle(`${hydrate};${addNote}`), html)
    await shows(t, page, '[role=status]', [statuses.live])
    await page.evaluate('addNote({ text: "milk" })')
    await shows(t, page, 'li', ['milk'])
    t.strictSame(problems, [])

    network.disconnect()
    await shows(t, page, '[role=status]', [statuses.stale])
    network.reconnect()
    await shows(t, page, '[role=status]', [statuses.live])
    await shows(t, page, 'li', ['milk'])
  })
}

/** Starts a server whose rooms have two notes. The room `second` waits for `loading.open()`. */
async function serveRooms (t: Test) {
  const loading = gate()
  t.teardown(loading.open)
  const watch = createProcedure().join({
    input: typed<string | undefined>(),
    message: typed<{ id: number, text: string }>(),
    async handler (room = 'first', call) {
      if (room === 'second') await loading.opened
      await call.subscribe(room)
      return [{ id: 1, text: 'milk' }, { id: 2, text: room }]
    }
  })
  const server = await startServer(t, (app) => {
    app.get('/ws', { websocketHandler: { procedures: { notes: { watch } } } })
  })
  return { ...server, loading }
}

void t.test('the React components show an edit in place, and an end', { skip }, async (t) => {
  const { app, port } = await serveRooms(t)
  const { page } = await openWithServer(t, port, await bundle(`
    import { createElement as h } from 'react'
    import { createRoot } from 'react-dom/client'
    import { LiveNotes } from './live-notes.tsx'
    import { Notes } from './notes.tsx'
    const lists = h('div', null, h(Notes), h(LiveNotes, { first: [] }))
    createRoot(document.getElementById('root')).render(lists)`))
  await shows(t, page, 'li', ['milk', 'first', 'milk', 'first'])
  app.websock.broadcast('first', { id: 1, text: 'tea' })
  await shows(t, page, 'p, li', ['tea', 'first', 'tea', 'first'])

  await app.websock.endJoins('first')
  await shows(t, page, 'p', Array(2).fill('These notes may be out of date.'))
})

for (const [name, script] of Object.entries(ROOM_PAGES)) {
  void t.test(`the ${name} component shows an edit, a new room and an end`, { skip }, async (t) => {
    const { app, port, loading } = await serveRooms(t)
    const { page, problems } = await openWithServer(t, port, await bundle(script))
    await shows(t, page, 'p, li', ['live', 'milk', 'first'])
    app.websock.broadcast('first', { id: 1, text: 'tea' })
    await shows(t, page, 'p, li', ['live', 'tea', 'first'])

    await page.evaluate('enter("second")')
    await shows(t, page, 'p, li', ['joining'])
    loading.open()
    await shows(t, page, 'p, li', ['live', 'milk', 'second'])

    await app.websock.endJoins('second')
    await shows(t, page, 'p, li', ['ended', 'milk', 'second'])
    t.strictSame(problems, [])
  })
}
