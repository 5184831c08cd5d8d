import type { FastifyBaseLogger } from 'fastify'
import { childOf, type LogLevel } from '../log.ts'

type Fields = Readonly<Record<string, unknown>>

interface PinoLogger extends FastifyBaseLogger {
  readonly levels: { readonly values: Readonly<Record<string, number>> }
  bindings (): Fields
  setBindings (bindings: Fields): void
  child (bindings: Fields, options?: object): PinoLogger
}

/** For each logger that names a call, the same logger without those names. */
const unnamedLoggers = new WeakMap<FastifyBaseLogger, PinoLogger>()

/** Builds `call.log`: a child of the connection's or the caller's logger that names the call. */
export function buildCallLogger (
  given: FastifyBaseLogger, procedure: string, ref: string
): FastifyBaseLogger {
  // A handler may pass its own `call.log` to `createCaller`.
  const parent = unnamedLoggers.get(given) ?? given
  const names = { procedure, ref }
  if (isPino(parent)) return addNames(parent, names)
  // The `child` of a mock returns nothing.
  return childOf<FastifyBaseLogger | undefined>(parent, names) ?? parent
}

function isPino (log: FastifyBaseLogger): log is PinoLogger {
  const { levels, bindings, setBindings } = log as Partial<PinoLogger>
  return typeof bindings === 'function' && typeof setBindings === 'function' &&
    levels?.values !== undefined
}

/**
 * Returns a child that has `names` as bindings. pino writes a key twice if both a binding and the
 * entry have it, so the child leaves out each name that the app logs or binds itself.
 */
function addNames (parent: PinoLogger, names: Fields): PinoLogger {
  const createChild = (fields?: unknown): PinoLogger =>
    childOf(parent, omit(omit(names, readBindings(parent)), fields))
  let child = createChild()
  // The app has wrapped or mocked `child`.
  if (Object.getPrototypeOf(child ?? {}) !== parent) return child ?? parent

  const log = Object.create(child) as PinoLogger
  for (const level of Object.keys(parent.levels.values) as LogLevel[]) {
    log[level] = (...args: unknown[]) => {
      const [fields] = args
      const target = hasAnyOf(names, fields) && !nestsFields(parent) ? createChild(fields) : child
      Reflect.apply(target[level], target, args)
    }
  }
  log.child = (bindings: Fields, options?: object) =>
    addNames(parent.child(bindings, options), names)

  // Compatibility (0.6.0): `call.log` was the parent itself, so its `level` and `setBindings` apply
  // to later calls too.
  log.setBindings = (bindings) => {
    parent.setBindings(bindings)
    child = createChild()
    Object.setPrototypeOf(log, child)
  }
  Object.defineProperty(log, 'level', {
    get: () => child.level,
    set (level: string) {
      parent.level = level
      child.level = level
    },
    configurable: true
  })
  unnamedLoggers.set(log, parent)
  return log
}

/** pino parses the JSON that it has written for its bindings, which can be invalid. */
function readBindings (log: PinoLogger): Fields {
  try {
    return log.bindings()
  } catch {
    return {}
  }
}

function omit (names: Fields, fields: unknown): Fields {
  if (!hasAnyOf(names, fields)) return names
  return Object.fromEntries(Object.entries(names).filter(([key]) => !isWritten(key, fields)))
}

/** pino puts an error under the key `err`, instead of writing its fields. */
function hasAnyOf (names: Fields, fields: unknown): fields is Fields {
  return typeof fields === 'object' && fields !== null && !(fields instanceof Error) &&
    Object.keys(names).some((key) => isWritten(key, fields as Fields))
}

function isWritten (key: string, fields: Fields): boolean {
  return Object.prototype.propertyIsEnumerable.call(fields, key) && fields[key] !== undefined
}

/** True with pino's option `nestedKey`, which keeps the fields of an entry apart from bindings. */
function nestsFields (log: object | null): boolean {
  if (log === null) return false
  const option =
    Object.getOwnPropertySymbols(log).find(({ description }) => description === 'pino.nestedKey')
  return option === undefined
    ? nestsFields(Object.getPrototypeOf(log) as object | null)
    : Boolean(Reflect.get(log, option))
}
