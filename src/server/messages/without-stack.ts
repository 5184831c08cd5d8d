/** False under `node --frozen-intrinsics`, where errors keep their stack traces. */
const canLimitStackTraces =
  Object.getOwnPropertyDescriptor(Error, 'stackTraceLimit')?.writable === true

/**
 * Calls `run` so that the errors it creates capture no stack trace. That is for errors that a
 * client can cause at will: the trace is expensive, and would show only our own frames.
 */
export function withoutStackTraces<Argument, Result> (
  run: (argument: Argument) => Result, argument: Argument
): Result {
  if (!canLimitStackTraces) return run(argument)
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return run(argument)
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
