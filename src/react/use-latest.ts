import { useEffect, useRef } from 'react'

/** Lets a running call use the callbacks of the latest render, without starting over for them. */
export function useLatest<T> (value: T): { readonly current: T } {
  const latest = useRef(value)
  useEffect(() => {
    latest.current = value
  })
  return latest
}
