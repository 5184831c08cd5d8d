import type { MessageCompilers } from '../messages/compilers.ts'
import type { OnOverwrite } from '../messages/constants.ts'
import { hasOpenMember } from '../messages/open-members.ts'
import { watchForPromises } from '../messages/promise-watch.ts'
import { ThrottledLogger } from '../throttled-logger.ts'
import type { MountedRoute } from './route.ts'

// Warnings about the schemas of `schema.websocket`. None changes what a route accepts or sends.

type SchemaKey = 'receive' | 'answer' | 'send' | 'info'

/** Warns at startup about a union that validates nothing. */
export function warnOfOpenMember (
  route: MountedRoute, key: SchemaKey, schema: object, compilers: MessageCompilers
): void {
  if (!hasOpenMember(schema, compilers)) return
  const text = 'a member of a union accepts every value or every object, so the other members ' +
    `validate nothing: narrow or remove it in the \`${key}\` schema of ${route.name}`
  loggerOf(route, key).write('warn', {}, text)
}

/** Wraps the validator or the serializer of a schema, so that it warns once if that is async. */
export function warnOfPromises<T> (
  apply: (message: unknown) => T, route: MountedRoute, key: SchemaKey, schema: object
): (message: unknown) => T {
  const logger = loggerOf(route, key)
  const text = 'a schema of messages has an async refinement or transform, and cannot validate ' +
    `them: make the \`${key}\` schema synchronous, and do the async work in the handler`
  return watchForPromises(apply, schema, () => logger.warnOnce({}, text))
}

/** Builds the function that warns once if the `send` schema replaces a value with its constant. */
export function buildOverwriteWarning (route: MountedRoute): OnOverwrite {
  const logger = loggerOf(route, 'send')
  return (path, constant) => {
    const field = `message${path}`
    // The value itself is not logged, because the constant may be there to hide it.
    const text = 'a message was sent with a constant of the `send` schema in place of its own ' +
      `value: \`${field}\` became ${JSON.stringify(constant)}. For several kinds of message, ` +
      'make the schema a union'
    logger.warnOnce({ field }, text)
  }
}

function loggerOf ({ instance, declared }: MountedRoute, key: SchemaKey): ThrottledLogger {
  return new ThrottledLogger(() => instance.log, { route: declared.url, schema: key })
}
