import { transformSync } from 'esbuild'
import { findCodeBlock } from '../example/helpers.ts'

const PAGE = 'docs/guides/kicking-clients.md'
const source = [findCodeBlock(PAGE, 'logOut'), findCodeBlock(PAGE, 'ws.revokeOn')].join('\n')
const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })

/** Adds the route of the guide on kicking clients to an app. Returns `logOut` and `loggedIn`. */
// eslint-disable-next-line no-new-func -- the code is that of the guide
export const addGuide = new Function(
  'require', 'app', 'loginOf', 'sessions', `${code}; return { logOut, loggedIn }`
).bind(undefined, require)
