import { createRequire } from 'node:module'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import { buildSync } from 'esbuild'
import type { ReactNode } from 'react'
import { WebSocket } from 'ws'
import { connect, createApi, type Api } from '../../../src/client/index.ts'
import { startProxy } from '../proxy.ts'
import { startServer, type Teardown } from '../server.ts'
import { until } from '../until.ts'
import type * as Bundled from './react-libraries.ts'

const require = createRequire(import.meta.url)

export type Libraries = typeof Bundled

// The components of these tests render no elements, so React needs next to nothing of a browser.
const window = { HTMLIFrameElement: class {} }
const ownerDocument = { addEventListener () {}, defaultView: window }

/** Loads the development build of React, and the libraries that use it. */
export function loadReact (): Libraries {
  const { outputFiles } = buildSync({
    absWorkingDir: join(import.meta.dirname, '../../..'),
    entryPoints: ['test/helpers/client/react-libraries.ts'],
    bundle: true,
    platform: 'node',
    write: false
  })
  const module = { exports: {} as Libraries }
  compileFunction(outputFiles[0]!.text, ['module', 'require', 'window'])(module, require, window)
  return module.exports
}

/** Serves these procedures, and connects a client to them through a proxy. */
export async function serve<Procedures extends object> (t: Teardown, procedures: Procedures) {
  const { app, port } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures: procedures as never } })
  })
  const network = await startProxy(t, port)

  async function openClient () {
    const options = { WebSocket, firstWaitMs: 5, maxWaitMs: 20 }
    const client = connect<any>(`ws://127.0.0.1:${network.port}/`, options)
    t.teardown(() => client.close())
    await until(() => client.getSnapshot().status === 'open')
    return { client, api: createApi(client) as Api<Procedures> }
  }
  return { app, network, openClient, ...await openClient() }
}

/** Creates a root that is unmounted when the test ends. */
function openRoot (t: Teardown, { createRoot }: Libraries) {
  const container = { nodeType: 1, tagName: 'DIV', ownerDocument, addEventListener () {} }
  const root = createRoot(container as never)
  t.teardown(() => root.unmount())
  return root
}

interface RenderOptions<Props> {
  /** Puts the component inside others. */
  readonly wrap?: (component: ReactNode, props: Props) => ReactNode
  /** Whether to use StrictMode. Default: true. */
  readonly isStrict?: boolean
}

/** Mounts a component that only calls `useHook`, and records what it returns. */
export function renderHook<Props, Result> (
  t: Teardown,
  libraries: Libraries,
  useHook: (props: Props) => Result,
  firstProps: NoInfer<Props>,
  { wrap = (component) => component, isStrict = true }: RenderOptions<Props> = {}
) {
  const { createElement, Fragment, StrictMode } = libraries.React
  const root = openRoot(t, libraries)
  const renders: Array<{ props: Props, result: Result }> = []

  function Component ({ props }: { props: Props }): null {
    renders.push({ props, result: useHook(props) })
    return null
  }

  function render (props: Props): void {
    const page = wrap(createElement(Component, { props }), props)
    root.render(createElement(isStrict ? StrictMode : Fragment, null, page))
  }

  render(firstProps)
  return {
    Component,
    renders,
    render,
    unmount: () => root.render(null),
    /** Resolves with the latest result, as soon as it satisfies the condition. */
    async until (condition: (result: Result, props: Props) => boolean): Promise<Result> {
      await until(() => {
        const latest = renders.at(-1)
        return latest !== undefined && condition(latest.result, latest.props)
      }, String(condition))
      return renders.at(-1)!.result
    },
    /** Describes each render, without repeating a description. */
    history (describe: (result: Result, props: Props) => string): string[] {
      const lines = renders.map(({ result, props }) => describe(result, props))
      return lines.filter((line, index) => line !== lines[index - 1])
    }
  }
}
