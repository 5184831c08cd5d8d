import crypto from 'node:crypto'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'

/** The objects whose properties tests replace. */
const SHARED: Readonly<Record<string, object>> = {
  globalThis,
  performance,
  console,
  Date,
  Math,
  JSON,
  'Object.prototype': Object.prototype,
  'Array.prototype': Array.prototype,
  'Date.prototype': Date.prototype,
  'BigInt.prototype': BigInt.prototype,
  'process.env': process.env,
  'node:crypto': crypto,
  'node:timers': timers,
  'node:timers/promises': timerPromises
}
/** Libraries such as Zod, Vue and ArkType define these globals for themselves when they load. */
const OF_A_LIBRARY = /^(__|\$)/
/** Reading one of these prints a warning. */
const DEPRECATED = ['node:crypto.fips']
/** A listener for one of these could hide an error. */
const EVENTS = ['uncaughtException', 'unhandledRejection', 'warning']
/** How long sockets and timers may keep the process alive after a file's last test. */
const CLOSE_TIMEOUT_MS = 20_000

// Kept here, because they must work after a file has replaced them.
const { setTimeout: delay } = timerPromises
const now = performance.now.bind(performance)

/**
 * Returns a function that names the globals that have changed since this call, and the sockets,
 * timers and child processes that would keep the process from exiting.
 */
export function watchProcessState (): () => Promise<string[]> {
  const globals = readGlobals()
  const resources = process.getActiveResourcesInfo()
  return async () => {
    const deadline = now() + CLOSE_TIMEOUT_MS
    while (findAddedResources(resources).length > 0 && now() < deadline) await delay(5)
    return [...findChangedGlobals(globals), ...findAddedResources(resources)]
  }
}

function readGlobals (): Map<string, unknown> {
  const values = new Map<string, unknown>()
  for (const [name, object] of Object.entries(SHARED)) {
    for (const key of Object.getOwnPropertyNames(object)) {
      const path = `${name}.${key}`
      if (OF_A_LIBRARY.test(key) || DEPRECATED.includes(path)) continue
      values.set(path, Reflect.get(object, key))
    }
  }
  for (const event of EVENTS) values.set(`a listener for ${event}`, process.listenerCount(event))
  return values
}

function findChangedGlobals (before: Map<string, unknown>): string[] {
  const after = readGlobals()
  const names = new Set([...before.keys(), ...after.keys()])
  return [...names].filter((name) => !Object.is(before.get(name), after.get(name)))
}

function findAddedResources (before: readonly string[]): string[] {
  const added = process.getActiveResourcesInfo()
  for (const type of before) {
    if (added.includes(type)) added.splice(added.indexOf(type), 1)
  }
  return added.map((type) => `an open ${type}`)
}
