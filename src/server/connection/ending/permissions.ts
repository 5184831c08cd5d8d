/*
 * What a connection may still do while it ends. A connection that nothing has begun to close may do
 * everything. Each question has one case for each subject whose answer differs, with its reason.
 */

export type Output =
  | 'message' | 'laterMessage' | 'result' | 'resultOfWrite' | 'reply' | 'replyAfterWs'
  | 'heldBroadcast' | 'ping'

export type ClientWork = 'item' | 'message' | 'call' | 'firstStep' | 'nextStep' | 'stepAfterWs'

export type Resource = 'topic' | 'wait' | 'task' | 'login' | 'revoker'

/** The three questions, as a connection answers them for its parts. */
export interface Permissions {
  /** Whether the ending lets this reach the client. The send queue knows if the socket does. */
  maySend (output: Output): boolean
  mayStart (work: ClientWork): boolean
  mayAcquire (resource: Resource): boolean
}

/**
 * Which of the client's work the app has rejected. It only grows.
 *
 * - `nothing`: the peer, a limit, a failure or a shutdown may still have closed the connection.
 * - `unstarted`: its messages, and the calls that have not started or may have closed it.
 * - `unhandled`: also every call in its middleware. That is a revocation.
 */
export type Rejects = 'nothing' | 'unstarted' | 'unhandled'

/** The flags of `Termination`, which documents each of them. */
interface TerminationFlags {
  readonly ending: boolean
  readonly rejects: Rejects
  readonly hasDropped: boolean
  readonly awaitsReplies: boolean
  readonly isOverdue: boolean
  readonly isSettled: boolean
}

/** The flags of `AppClose`, likewise. */
interface AppFlags {
  readonly isStopping: boolean
  readonly isCheckKicked: boolean
}

export function maySend (output: Output, termination: TerminationFlags, app: AppFlags): boolean {
  const { awaitsReplies, ending, isOverdue } = termination
  const { isCheckKicked, isStopping } = app
  switch (output) {
    // `ws.send` and `ws.ask`. A client that has sent only a FIN still receives them.
    case 'message': return !awaitsReplies && !isOverdue && !isCheckKicked && !isStopping
    // What a sender sends after `drained`, for which a no is final. A kick or a stop is not: the
    // infos ahead of a kick still send, and so do the messages behind a stop of `handleDrain`.
    case 'laterMessage': return !awaitsReplies && !isOverdue
    // A pending stop replaces the result, and an overdue connection runs no callback.
    case 'result': return !awaitsReplies && !isCheckKicked
    // The close frame of a deadline waits for this one.
    case 'resultOfWrite': return !isCheckKicked
    // Of a call that is no running write. A stop or a kick rejects a call at its steps instead.
    case 'reply': return !awaitsReplies
    // What a call sends that has had access to `ws`, so that a pending stop may be its own.
    case 'replyAfterWs': return !isStopping
    // On a topic of the running callback. If the client has left, that may be ahead of its check.
    case 'heldBroadcast': return !ending
    // A dead client must not delay the close frame that waits for replies.
    case 'ping': return !ending || awaitsReplies
  }
}

export function mayStart (work: ClientWork, termination: TerminationFlags, app: AppFlags): boolean {
  const { ending, hasDropped, rejects } = termination
  switch (work) {
    // Whatever has been queued. The backlog of a client that has left is still handled, and so are
    // the infos ahead of a kick.
    case 'item': return !hasDropped
    // A frame of the client.
    case 'message': return !hasDropped && rejects === 'nothing' && !app.isStopping
    // A call of a backlog begins as disconnected, so that only a mutation runs.
    case 'call': return !ending
    // A step is a middleware or the handler. Another call's stop counts only when it closes.
    case 'firstStep': return rejects === 'nothing'
    // An expiry or a later logout rejects no call that has started.
    case 'nextStep': return rejects !== 'unhandled'
    // Its middleware has had access to `ws`, and may have closed the connection to reject the call.
    case 'stepAfterWs': return rejects === 'nothing' && !app.isStopping
  }
}

export function mayAcquire (
  resource: Resource, termination: TerminationFlags, app: AppFlags
): boolean {
  const { ending, hasDropped, isOverdue, isSettled, rejects } = termination
  switch (resource) {
    // A subscription, a cursor or a presence entry. A client that a stop rejects joins nothing.
    case 'topic': return !ending && !app.isStopping
    // A timer, a question, or another wait that closing ends. A stop of `handleDrain` leaves time
    // for messages, and their deadlines must hold.
    case 'wait': return !ending
    // The messages of a backlog may do their work in a task.
    case 'task': return !hasDropped && !isOverdue
    // A renewal. The expiry also limits what is left of a closing connection, so it must not move.
    case 'login': return !ending && !isOverdue
    // `ws.revokeOn` guards a backlog too, so it is possible until there is nothing left to reject.
    case 'revoker': return !isSettled && rejects !== 'unhandled'
  }
}
