import type { FastifyInstance } from 'fastify'
import { wrapServerMethod } from '../../upgrade/server-methods.ts'
import { closeLateConnections } from '../workarounds/servers.ts'

/**
 * Returns a function with which the next preClose hook that is added can wait for `ended`.
 *
 * Fastify limits a preClose hook to `pluginTimeout`, but a drain can take longer. So the hook
 * returns just before that timeout, and the remaining wait moves into `server.close()`, which has
 * no timeout. Until then, upgrades are still rejected with 503 and no onClose hook runs.
 * The preClose hooks of later plugins do start before such a drain ends.
 */
export function outlastPluginTimeout (
  instance: FastifyInstance
): (ended: Promise<void>) => Promise<void> {
  const { pluginTimeout = 0 } = instance.initialConfig
  if (pluginTimeout === 0) return (ended) => ended
  const expired = Promise.withResolvers<boolean>()
  let timer: NodeJS.Timeout | undefined
  // Timers of one length fire in the order of their creation, so this one precedes Fastify's for
  // the next hook. A shorter timer has no such guarantee in a busy process.
  instance.addHook('preClose', (done) => {
    timer = setTimeout(() => expired.resolve(true), pluginTimeout)
    done()
  })
  return async (ended) => {
    const hasExpired = await Promise.race([ended, expired.promise])
    clearTimeout(timer)
    if (hasExpired === true) delayServerClose(instance, ended)
  }
}

function delayServerClose (instance: FastifyInstance, ended: Promise<void>): void {
  const { server } = instance
  const restore = wrapServerMethod(server, 'close', (close) => (done) => {
    void ended.finally(() => {
      closeLateConnections(instance)
      close(done)
    })
    return server
  })
  void ended.finally(restore)
}
