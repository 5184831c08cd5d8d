import { ClientError, ReplyError } from 'fastify-websock/client'

export function ErrorNotice ({ error }: { error: Error | null | undefined }) {
  return error ? <p className='notice bad' role='alert'>{describeError(error)}</p> : null
}

export function describeError (error: Error): string {
  if (error instanceof ClientError) {
    return error.sent
      ? 'The connection failed before the server had finished.'
      : 'The server cannot be reached. Try again later.'
  }
  if (error instanceof ReplyError && error.statusCode >= 500) {
    return 'Something went wrong on the server. Try again later.'
  }
  return error.message
}

/** Returns the server's messages about invalid input, by the names of the fields. */
export function fieldErrorsOf (error: Error | null): Map<string | undefined, string> {
  const issues = error instanceof ReplyError ? error.issues ?? [] : []
  return new Map(issues.map(({ path, message }) => [path.at(-1), message]))
}
