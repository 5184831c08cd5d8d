import type { Engine, EngineLog } from '../../server/engine.ts'

/**
 * An engine of this package. Its `log`, if it has one, is an `EngineLog`.
 *
 * Compatibility (0.3.0): `Engine['log']` also admits other objects, such as a custom engine's
 * logger, so `redisEngine(client).log?.read(…)` would not compile with `Engine`. All built-in
 * engines share this type, so that one variable can hold any of them.
 */
export interface BuiltInEngine extends Engine {
  /** The message history of kept topics. Undefined if the engine delivers live messages only. */
  readonly log?: EngineLog
}
