import { REDIS, startBroker, type Broker } from '../brokers.ts'
import type { Teardown } from '../server.ts'

/** Starts a sentinel that monitors `master` under the name `main`. */
export function startSentinel (
  t: Teardown, master: Broker, args: readonly string[] = []
): Promise<Broker> {
  return startBroker(t, {
    ...REDIS,
    args: (port) => [
      'sentinel.conf', '--sentinel', '--port', `${port}`, '--bind', '127.0.0.1', ...args
    ],
    ready: /monitor master/
  }, `sentinel monitor main 127.0.0.1 ${master.port} 1`)
}

export function addressOf ({ port }: Broker): { host: string, port: number } {
  return { host: '127.0.0.1', port }
}
