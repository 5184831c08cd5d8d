import cluster from 'node:cluster'
import { firstSignal } from './first-signal.ts'

/**
 * Calls `start` in `count` processes that share one port, and forwards SIGTERM and SIGINT to them.
 * A worker that exits is restarted after a second, so that a crash loop does not saturate the CPU.
 */
export function runWorkers (count: number, start: () => void): void {
  if (!(count > 1) || cluster.isWorker) return start()
  let isShuttingDown = false
  const fork = (): void => { if (!isShuttingDown) cluster.fork() }
  for (let i = 0; i < count; i++) fork()
  cluster.on('exit', () => { setTimeout(fork, 1000) })
  void firstSignal().then((signal) => {
    isShuttingDown = true
    for (const worker of Object.values(cluster.workers ?? {})) worker?.process.kill(signal)
  })
}
