/** Settles like the promise. Rejects with these words when that takes longer than `ms`. */
export async function within<T> (
  ms: number, promise: Promise<T>, words = `it took more than ${ms} ms`
): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(words)), ms)
  })
  try {
    return await Promise.race([promise, late])
  } finally {
    clearTimeout(timer)
  }
}
