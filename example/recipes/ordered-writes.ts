import { ClientError, ReplyError } from 'fastify-websock/client'

type Write<Result> = (options: { retry: true, ref: string }) => Promise<Result>

/** Returns a function that sends each write only after the previous one has succeeded or failed. */
export function createWriteQueue ({ maxAttempts = 30, delayMs = 2000 } = {}) {
  let previous: Promise<unknown> = Promise.resolve()

  async function repeat<Result> (write: Write<Result>): Promise<Result> {
    // All attempts share this ref, so the server saves only one of them.
    // Browsers provide `crypto.randomUUID` only on HTTPS and localhost.
    const ref = crypto.randomUUID()
    for (let attempt = 1; ; attempt++) {
      try {
        return await write({ retry: true, ref })
      } catch (error) {
        if (!isTemporary(error) || attempt >= maxAttempts) {
          // The last error says nothing about the earlier attempts.
          throw attempt === 1 ? error : new Error('The write may not be saved', { cause: error })
        }
      }
      await new Promise((resolve) => setTimeout(resolve, delayMs))
    }
  }

  return function inOrder<Result> (write: Write<Result>): Promise<Result> {
    const result = previous.then(() => repeat(write))
    previous = Promise.allSettled([result])
    return result
  }
}

/** Any other failure would recur, such as a 400, or `invalid` for a call that is too large. */
function isTemporary (error: unknown): boolean {
  if (error instanceof ReplyError) return error.statusCode >= 500 || error.statusCode === 429
  return error instanceof ClientError && error.code === 'timeout'
}
