import { Cluster, Redis } from 'ioredis'
import { createCluster, createSentinel } from 'redis'
import type { redisEngine } from '../../../src/engines/redis-engine.ts'

type Create = (ports: readonly number[]) => Parameters<typeof redisEngine>[0]

const nodes = (ports: readonly number[]) => ports.map((port) => ({ host: '127.0.0.1', port }))
const roots = (ports: readonly number[]) =>
  ({ rootNodes: nodes(ports).map((socket) => ({ socket })) })
const lazyConnect = true
const ignore = (): void => {}

/** Factories by library name. Each creates an unconnected client that ignores its errors. */
export const CLUSTER_CLIENTS: Readonly<Record<string, Create>> = {
  'redis 6 cluster': (ports) => createCluster(roots(ports)).on('error', ignore),
  'ioredis 6 cluster': (ports) => new Cluster(nodes(ports), { lazyConnect }).on('error', ignore)
}

export const SENTINEL_CLIENTS: typeof CLUSTER_CLIENTS = {
  'redis 6 sentinel': (ports) =>
    createSentinel({ name: 'main', sentinelRootNodes: nodes(ports) }).on('error', ignore),
  'ioredis 6 sentinel': (ports) =>
    new Redis({ sentinels: nodes(ports), name: 'main', lazyConnect }).on('error', ignore)
}
