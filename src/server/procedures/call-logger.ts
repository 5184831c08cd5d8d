import type { FastifyBaseLogger } from 'fastify'
import { childOf } from '../log.ts'
import { omitRepeatedBindings } from './repeated-fields.ts'

interface PinoLogger extends FastifyBaseLogger {
  setBindings (bindings: object): void
}

/** Builds `call.log`: a child of the connection's or the caller's logger that names the call. */
export function buildCallLogger (
  parent: FastifyBaseLogger, procedure: string, ref: string
): FastifyBaseLogger {
  const child: FastifyBaseLogger | undefined = childOf(parent, { procedure, ref })
  // The `child` of a mock returns nothing.
  if (child === undefined) return parent
  if (isPino(parent) && Object.getPrototypeOf(child) === parent) {
    shareSettings(child, parent)
    omitRepeatedBindings(child, { procedure, ref })
  }
  return child
}

function isPino (log: FastifyBaseLogger): log is PinoLogger {
  return typeof Reflect.get(log, 'setBindings') === 'function'
}

/**
 * Compatibility (0.6.0): `call.log` was the parent itself, so its `level` and `setBindings` apply
 * to later calls too. The children of `child` inherit these members, and change only themselves.
 */
function shareSettings (child: FastifyBaseLogger, parent: PinoLogger): void {
  function setBindings (this: unknown, bindings: object): void {
    parent.setBindings.call(this, bindings)
    if (this === child) parent.setBindings(bindings)
  }
  Object.defineProperties(child, {
    setBindings: { value: setBindings, writable: true, configurable: true },
    level: {
      get (): unknown { return Reflect.get(parent, 'level', this) },
      set (level: string) {
        Reflect.set(parent, 'level', level, this)
        if (this === child) parent.level = level
      },
      configurable: true
    }
  })
}
