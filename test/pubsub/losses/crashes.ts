import type { Test } from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import type { LinkedNode, MemoryCluster } from '../memory-cluster.ts'
import { connectViews } from '../pages.ts'
import type { ShopNode } from '../shop.ts'

export const PRICE = { subscribe: 'price' }
/** Covers the silence and a small round. */
export const ROUND_MS = 20_000

/** Stores the next price, and falls silent before its broadcast. */
export function crash ({ shop }: MemoryCluster, { link }: Pick<LinkedNode, 'link'>): void {
  shop.price++
  link.disconnect()
}

/** Returns the seconds from now at which a listener's `handleGap` runs, rounded to tens. */
export function recordRounds ({ websock }: ShopNode): number[] {
  const start = performance.now()
  const rounds: number[] = []
  websock.subscribe('rounds', {
    handleGap () { rounds.push(10 * Math.round((performance.now() - start) / 10_000)) }
  })
  return rounds
}

export function countCrashes ({ websock }: ShopNode): number | undefined {
  return websock.stats().engine?.suspectedCrashes
}

/** Opens joins with `reloadAfterCrash` on one connection, and forgets their first loads. */
export async function openViews (t: Test, cluster: MemoryCluster, node: ShopNode, count: number) {
  const open = connectViews(t, node)
  const views = countUp(count).map(() => open('watch', 'price'))
  await cluster.until(() => views.every(({ loads }) => loads === 1))
  cluster.shop.loads.length = 0
  return views
}

/** The most of these times that lie within one second. */
export function peakOf (times: readonly number[]): number {
  return Math.max(...times.map((at) => times.filter((t) => t >= at && t < at + 1_000).length))
}
