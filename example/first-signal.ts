/**
 * Resolves with the first SIGINT or SIGTERM, and ignores later ones. A worker gets Ctrl-C twice:
 * from the terminal, and from the primary process.
 */
export function firstSignal (): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, resolve)
  })
}
