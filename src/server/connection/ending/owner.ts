import type { AsyncContext } from '../../scheduling/async-context.ts'
import type { SystemMessage } from '../../handler/events.ts'
import type { TerminateReason } from '../../lifecycle.ts'
import type { Delivery } from '../mailbox/delivery.ts'
import type { BacklogOwner } from './backlog.ts'
import type { CloseSignal } from './close-signal.ts'
import type { DepartureOwner } from './departure.ts'
import type { FinishingOwner } from './finishing.ts'

/** What ending a connection needs from it. `Connection` documents each member. */
export interface EndingConnection extends Pick<AsyncContext, 'enter'> {
  readonly closeSignal: CloseSignal
  readonly limiter: { stop (): void } | undefined
  readonly bufferedBytes: number
  readonly awaitedDelivery: Delivery | undefined
  readonly running: string | undefined
  readonly runsWrite: boolean
  readonly hasMutation: boolean
  readonly hasRunningTasks: boolean
  notify (message: SystemMessage): unknown
  release (): void
  endTimers (): void
  cancelTasks (): void
  callTerminate (reason: TerminateReason): unknown
  report (error: unknown, callback: string): void
}

/** The same, with what the parts declare for themselves. */
export type EndingOwner = EndingConnection & BacklogOwner & DepartureOwner & FinishingOwner
