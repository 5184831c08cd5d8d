import type { Server } from 'node:http'

export type ServerMethod = (...args: unknown[]) => unknown

/** One wrapper of a method. `replacement` is undefined once the wrapper has been removed. */
interface Layer {
  inner: ServerMethod
  replacement: ServerMethod | undefined
}

const layers = new WeakMap<ServerMethod, Layer>()

/**
 * Replaces a method of an HTTP server with the result of `build`, which gets the previous method.
 * Returns a function that undoes this. Does nothing if the method does not exist.
 *
 * A server can outlive its app, so every server method that this library patches goes through this
 * function. Wrappers can be removed in any order. One that another library has wrapped in turn
 * stays in place, but only forwards its calls.
 */
export function wrapServerMethod (
  server: Server,
  name: 'emit' | 'close' | 'shouldUpgradeCallback',
  build: (inner: ServerMethod) => ServerMethod
): () => void {
  const methods = server as unknown as Record<string, ServerMethod>
  const inner = methods[name]
  if (inner === undefined) return () => {}
  const layer: Layer = { inner, replacement: undefined }
  layer.replacement = build((...args) => layer.inner.apply(server, args))
  const wrapper: ServerMethod = (...args) => (layer.replacement ?? layer.inner).apply(server, args)
  layers.set(wrapper, layer)
  methods[name] = wrapper
  return () => {
    layer.replacement = undefined
    const restored = skipRemovedLayers(methods[name] ?? layer.inner)
    if (restored === Object.getPrototypeOf(server)[name]) delete methods[name]
    else methods[name] = restored
  }
}

/** Unlinks the removed wrappers from a chain, and returns its new outermost method. */
function skipRemovedLayers (method: ServerMethod): ServerMethod {
  const layer = layers.get(method)
  if (layer === undefined) return method
  layer.inner = skipRemovedLayers(layer.inner)
  return layer.replacement === undefined ? layer.inner : method
}
