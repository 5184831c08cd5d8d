interface Drainable {
  drained (): Promise<boolean>
}

/** Receives the result of `Follower.drained`. */
export type OnDrained = (isOpen: boolean) => void

/**
 * A promise cannot be cancelled, and a client that does not read never resolves that of `drained`.
 * So the cursors of a follower share one call, and those that end leave nothing behind in it.
 */
const waitersByFollower = new WeakMap<Drainable, Set<OnDrained>>()

/** Calls back when the follower can accept messages again, or never will. */
export function addDrainWaiter (follower: Drainable, onDrained: OnDrained): void {
  const waiters = waitersByFollower.get(follower) ?? startWaiting(follower)
  waiters.add(onDrained)
}

export function removeDrainWaiter (follower: Drainable, onDrained: OnDrained): void {
  waitersByFollower.get(follower)?.delete(onDrained)
}

function startWaiting (follower: Drainable): Set<OnDrained> {
  const waiters = new Set<OnDrained>()
  waitersByFollower.set(follower, waiters)
  void follower.drained().then((isOpen) => {
    waitersByFollower.delete(follower)
    for (const onDrained of waiters) onDrained(isOpen)
  })
  return waiters
}
