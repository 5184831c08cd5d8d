// Loads the built package, and the examples, which import it. An `import` would bring the types of
// `dist` into the program that has those of src/, and both extend the same interfaces of Fastify.
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)

/** Returns an entry of the built package, such as `fastify-websock/redis`. */
export function loadBuilt (entry: string): any {
  return require(entry)
}

/** Returns the exports of a file in example/, such as `recipes/away`. */
export function loadExample (name: string): any {
  return require(`../../example/${name}.ts`)
}
