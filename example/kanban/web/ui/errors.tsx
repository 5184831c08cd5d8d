import { ClientError, ReplyError } from 'fastify-websock/client'

/** The user has cancelled a call that the server may already have handled. */
export class CancelledTooLate extends Error {
  constructor () {
    super('This had already been sent, so it may have been saved.')
  }
}

interface NoticeProps {
  error: Error | null | undefined
}

export function ErrorNotice ({ error }: NoticeProps) {
  return error ? <p className='notice bad' role='alert'>{describeError(error)}</p> : null
}

export function SaveErrorNotice ({ error }: NoticeProps) {
  return error ? <p className='notice bad' role='alert'>{describeSaveError(error)}</p> : null
}

/** Describes the error of a mutation, which can take effect although its call has failed. */
export function describeSaveError (error: Error): string {
  if (error instanceof ClientError && error.sent && !isTooLarge(error)) {
    return 'The connection failed, so this may have been saved. Check before you repeat it.'
  }
  if (isServerError(error)) {
    return 'The server had a problem, but this may have been saved. Check before you repeat it.'
  }
  if (error instanceof ReplyError && error.retried) {
    return `An earlier attempt may have been saved. The last one failed: ${describeError(error)}`
  }
  return describeError(error)
}

/** Describes an error for a user. The library's own messages are written for developers. */
export function describeError (error: Error): string {
  if (isTooLarge(error)) {
    return 'This is too large for the server.'
  }
  if (error instanceof ClientError) {
    return error.sent
      ? 'The connection failed before the server had finished.'
      : 'The server cannot be reached. Try again later.'
  }
  if (isServerError(error)) {
    return 'Something went wrong on the server. Try again later.'
  }
  if (error instanceof ReplyError && error.issues) {
    return 'The server has rejected this as invalid.'
  }
  return error.message
}

/** Returns the server's messages about invalid input, by the names of the fields. */
export function fieldErrorsOf (error: Error | undefined): Map<string | undefined, string> {
  const issues = error instanceof ReplyError ? error.issues ?? [] : []
  return new Map(issues.map(({ path, message }) => [path.at(-1), message]))
}

function isTooLarge (error: Error): boolean {
  return error instanceof ClientError && error.code === 'invalid'
}

function isServerError (error: Error): boolean {
  return error instanceof ReplyError && error.statusCode >= 500
}
