/** An `EventTarget`, or the global object of an environment in which it is none. */
export interface Listenable<Event> {
  addEventListener? (type: string, listener: (event: Event) => void): void
  removeEventListener? (type: string, listener: (event: Event) => void): void
}

/**
 * Listens to an event until the signal is aborted. It does not use the `signal` option of
 * `addEventListener`, because jsdom rejects the signals of Node there.
 */
export function listen<Event> (
  target: Listenable<Event> | undefined,
  type: string,
  listener: (event: Event) => void,
  signal: AbortSignal
): void {
  const handle = (event: Event): void => {
    if (!signal.aborted) listener(event)
  }
  target?.addEventListener?.(type, handle)
  signal.addEventListener('abort', () => target?.removeEventListener?.(type, handle))
}
