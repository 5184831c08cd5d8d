import { useEffect, useRef, useState } from 'react'
import type { InboxClient } from './session.ts'

// A typist repeats a signal, and the indicator expires without it. No "stopped typing" message is
// needed, so a lost message cannot leave the indicator on.
const SIGNAL_INTERVAL_MS = 1500
const INDICATOR_TIMEOUT_MS = 4000

/** Returns a function to call on each keystroke. */
export function useTypingSignal (client: InboxClient, id: string): () => void {
  const lastSignalAt = useRef(-Infinity)
  return () => {
    // Offline, the signal would be queued and arrive when it is no longer true.
    const isOnline = client.getSnapshot().status === 'open'
    if (isOnline && performance.now() - lastSignalAt.current >= SIGNAL_INTERVAL_MS) {
      lastSignalAt.current = performance.now()
      client.send({ event: 'typing', id })
    }
  }
}

interface Props {
  names: string[]
  signals: Record<string, number>
}

export function TypingIndicator ({ names, signals }: Props) {
  const typists = names.filter((name) => (signals[name] ?? 0) > 0)
  // Each signal changes the key, which restarts the timeout.
  return (
    <small className='typing'>
      {typists.map((name) => <Typist key={`${name} ${signals[name]}`} name={name} />)}
    </small>
  )
}

function Typist ({ name }: { name: string }) {
  const [hasExpired, setHasExpired] = useState(false)
  useEffect(() => {
    const timer = setTimeout(() => setHasExpired(true), INDICATOR_TIMEOUT_MS)
    return () => clearTimeout(timer)
  }, [])
  return hasExpired ? null : <span>{name} is typing…</span>
}
