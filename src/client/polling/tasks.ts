interface Port {
  onmessage: (() => void) | null
  postMessage (message: null): void
  close (): void
}

type Channel = new () => { readonly port1: Port, readonly port2: Port }

/**
 * Calls `handle` for each item in a task of its own, so that the promises of one call settle before
 * the next. It uses a `MessageChannel`, because timers are slow and hidden pages throttle them.
 * Where there is none, as in React Native, it handles all items in the current task.
 */
export async function handleInTasks<T> (
  items: readonly T[], handle: (item: T) => void
): Promise<void> {
  const { MessageChannel } = globalThis as unknown as { MessageChannel?: Channel }
  if (MessageChannel === undefined || items.length < 2) return items.forEach(handle)
  const { port1, port2 } = new MessageChannel()
  try {
    for (const item of items) {
      handle(item)
      await new Promise<void>((resolve) => {
        port1.onmessage = resolve
        port2.postMessage(null)
      })
    }
  } finally {
    port1.close()
  }
}
