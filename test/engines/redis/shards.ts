import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import { slotOf } from '../../../src/engines/redis/slot.ts'
import { startClusterNode } from '../../helpers/brokers/redis-cluster.ts'
import type { Teardown } from '../../helpers/server.ts'

/** The source starts with all lower slots. */
const FIRST_SLOT_OF_TARGET = 16_000
const host = '127.0.0.1'
const ignore = (): void => {}

/** How a client reaches a cluster: a first server, and the proxies in front of some servers. */
export interface Route {
  readonly port: number
  readonly map: Record<string, { host: string, port: number }>
}

const redisOptions = ({ port, map }: Route) =>
  ({ rootNodes: [{ socket: { host, port } }], nodeAddressMap: map })

const ioredisArguments = <Options>({ port, map }: Route, redisOptions: Options) =>
  [[{ host, port }] as Array<{ host: string, port: number }>,
    // The default of 1 s can expire behind a slow proxy on a busy machine.
    { lazyConnect: true, natMap: map, slotsRefreshTimeout: 20_000, redisOptions }] as const

/** Each supported client in each protocol that it speaks. None is connected. */
export const ROUTED_CLIENTS = {
  'redis 6': (route: Route) => createCluster({ ...redisOptions(route), RESP: 3 }),
  'redis 6, RESP 2': (route: Route) => createCluster({ ...redisOptions(route), RESP: 2 }),
  'ioredis 6': (route: Route) =>
    new Cluster(...ioredisArguments(route, { protocol: 3 as const })).on('error', ignore),
  'ioredis 6, RESP 2': (route: Route) =>
    new Cluster(...ioredisArguments(route, { protocol: 2 as const })).on('error', ignore)
}

/**
 * Starts a cluster of two primaries that never fails over. Slots move only from the source to the
 * target, which has the higher epoch, so no move has to wait for the previous one to be gossiped.
 */
export async function startShards (t: Teardown) {
  const [source, target] = await Promise.all([startClusterNode(t), startClusterNode(t)])
  await source.admin.ask('CLUSTER', 'SET-CONFIG-EPOCH', '1')
  await source.admin.ask('CLUSTER', 'ADDSLOTSRANGE', '0', `${FIRST_SLOT_OF_TARGET - 1}`)
  await target.admin.ask('CLUSTER', 'SET-CONFIG-EPOCH', '2')
  await target.admin.ask('CLUSTER', 'ADDSLOTSRANGE', `${FIRST_SLOT_OF_TARGET}`, '16383')
  await source.admin.ask('CLUSTER', 'MEET', host, `${target.port}`, `${target.busPort}`)
  for (const { admin } of [source, target]) {
    const readInfo = () => admin.ask<string>('CLUSTER', 'INFO')
    await admin.until(readInfo, (info) => info.includes('cluster_state:ok'), 30_000)
    await admin.ask('CONFIG', 'SET', 'cluster-node-timeout', '600000')
  }
  const sourceId = await source.admin.ask<string>('CLUSTER', 'MYID')
  const targetId = await target.admin.ask<string>('CLUSTER', 'MYID')

  return {
    source,
    target,
    /** A route on which the source is behind the proxy at `port`. */
    routeThrough: (port: number): Route =>
      ({ port: target.port, map: { [`${host}:${source.port}`]: { host, port } } }),
    /** Moves a channel's slot in the steps of `redis-cli`. Throws unless the source has it. */
    async moveSlotOf (channel: string): Promise<void> {
      const setSlot = ['CLUSTER', 'SETSLOT', `${slotOf(channel)}`]
      await target.admin.ask(...setSlot, 'IMPORTING', sourceId)
      await source.admin.ask(...setSlot, 'MIGRATING', targetId)
      await target.admin.ask(...setSlot, 'NODE', targetId)
      await source.admin.ask(...setSlot, 'NODE', targetId)
    }
  }
}
