import type { Numbered, Report } from './traffic.ts'

export interface Figures {
  /** The one-way messages and calls that the clients have sent, or accepted for sending. */
  sent: number
  /** Those of them that no node has handled. */
  lost: number
  /** Messages that were handled again, or although the client had reported them as not sent. */
  surplus: number
  /** Messages that were handled after a later one of their client. */
  outOfOrder: number
  calls: number
  /** Calls that were sent, and rejected. */
  unanswered: number
  /** Messages and calls of which the application was told that they were not sent. */
  unsent: number
}

/** Compares the reports of some clients with the messages that the nodes have stored, in order. */
export function countFigures (reports: readonly Report[], stored: readonly Numbered[]): Figures {
  const figures =
    { sent: 0, lost: 0, surplus: 0, outOfOrder: 0, calls: 0, unanswered: 0, unsent: 0 }
  for (const report of reports) {
    const missing = new Set(Array.from({ length: report.count }, (_, index) => index + 1))
    for (const n of report.unsent) missing.delete(n)
    figures.sent += missing.size

    let highest = 0
    for (const { n } of stored.filter(({ client }) => client === report.client)) {
      if (!missing.delete(n)) figures.surplus++
      else if (n < highest) figures.outOfOrder++
      else highest = n
    }

    figures.lost += missing.size
    figures.calls += report.calls
    figures.unanswered += report.unanswered.length
    figures.unsent += report.unsent.length
  }
  return figures
}
