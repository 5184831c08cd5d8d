import { closeCodes } from '../../../wire/close-codes.ts'
import type { CloseFrame } from '../../handler/result.ts'
import type { TerminateReason } from '../../lifecycle.ts'

/**
 * How a connection ends. The first cause decides it, and it never changes. A later cause can only
 * drop more of the client's work.
 */
export interface Ending {
  readonly reason: TerminateReason
  /** With the code 1006, which cannot be sent, the server destroys the socket instead. */
  readonly frame: CloseFrame
}

export const NO_CLOSE_FRAME: CloseFrame = { code: closeCodes.abnormal, reason: '' }

const REPLACED: CloseFrame = { code: closeCodes.policyViolation, reason: 'replaced' }

/** The ending for each cause. */
export const endings = {
  peer: (code: number, reason: string): Ending =>
    ({ reason: { type: 'remote', code, reason }, frame: { code, reason } }),
  replaced: (): Ending =>
    ({ ...endings.peer(closeCodes.abnormal, REPLACED.reason), frame: REPLACED }),
  app: (frame: CloseFrame): Ending => ({ reason: { type: 'normal' }, frame }),
  shutdown: (frame: CloseFrame): Ending => ({ reason: { type: 'shutdown' }, frame }),
  failure: (error: unknown, code: number, reason = ''): Ending =>
    ({ reason: { type: 'error', error, code }, frame: { code, reason } }),
  idle: (): Ending =>
    ({ reason: { type: 'timeout' }, frame: { code: closeCodes.normal, reason: 'idle' } }),
  dead: (): Ending => ({ reason: { type: 'timeout' }, frame: NO_CLOSE_FRAME })
}
