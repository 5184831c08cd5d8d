import { transformSync } from 'esbuild'
import { findCodeBlock } from '../example/helpers.ts'

const { code } = transformSync(findCodeBlock('docs/guides/kicking-clients.md', 'logOut'), {
  loader: 'ts'
})

/** Adds the route of the guide on kicking clients to an app, and returns its `logOut`. */
// eslint-disable-next-line no-new-func -- the code is a block of the guide
export const addGuide = new Function('app', 'loginOf', 'sessions', `${code}; return logOut`)
