import type { Server } from 'node:http'

export type ServerMethod = (...args: unknown[]) => unknown

/** One wrapper of a method. `replacement` is undefined once the wrapper has been removed. */
interface Layer {
  inner: ServerMethod
  replacement: ServerMethod | undefined
}

const layers = new WeakMap<ServerMethod, Layer>()
/** The results of `forwardToPrototype`, which stand for a method that the server only inherits. */
const forwarders = new WeakSet<ServerMethod>()

/**
 * Replaces a method of an HTTP server with the result of `build`, which gets the previous method.
 * Returns a function that undoes this. Does nothing if the method does not exist: an `http2` server
 * without `allowHTTP1` has no `shouldUpgradeCallback`.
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
  const current = methods[name]
  if (current === undefined) return () => {}
  const inner = Object.hasOwn(server, name) ? current : forwardToPrototype(server, name)
  const layer: Layer = { inner, replacement: undefined }
  layer.replacement = build((...args) => layer.inner.apply(server, args))
  const wrapper: ServerMethod = (...args) => (layer.replacement ?? layer.inner).apply(server, args)
  layers.set(wrapper, layer)
  methods[name] = wrapper
  return () => {
    layer.replacement = undefined
    const restored = skipRemovedLayers(methods[name] ?? layer.inner)
    if (forwarders.has(restored)) delete methods[name]
    else methods[name] = restored
  }
}

/** Looks the method up for each call, because a tracer may patch the prototype later. */
function forwardToPrototype (server: Server, name: string): ServerMethod {
  const forward: ServerMethod = (...args) => Object.getPrototypeOf(server)[name].apply(server, args)
  forwarders.add(forward)
  return forward
}

/** Unlinks the removed wrappers from a chain, and returns its new outermost method. */
function skipRemovedLayers (method: ServerMethod): ServerMethod {
  const layer = layers.get(method)
  if (layer === undefined) return method
  layer.inner = skipRemovedLayers(layer.inner)
  return layer.replacement === undefined ? layer.inner : method
}
