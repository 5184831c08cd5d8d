/** Settles like the promise, or rejects with `message` if that takes longer than `ms`. */
export async function withTimeout<T> (
  ms: number, promise: Promise<T>, message = `it took more than ${ms} ms`
): Promise<T> {
  const timeout = Promise.withResolvers<never>()
  const timer = setTimeout(() => timeout.reject(new Error(message)), ms)
  try {
    return await Promise.race([promise, timeout.promise])
  } finally {
    clearTimeout(timer)
  }
}
