/** Settles like the promise, or rejects with `message` if that takes longer than `ms`. */
export async function withTimeout<T> (
  ms: number, promise: Promise<T>, message = `it took more than ${ms} ms`
): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(message)), ms)
  })
  try {
    return await Promise.race([promise, timeout])
  } finally {
    clearTimeout(timer)
  }
}
