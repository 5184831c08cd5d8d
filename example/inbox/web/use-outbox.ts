import { useRef, useState } from 'react'

/** A message that the server has not confirmed. */
export interface Unsent<Message> {
  key: number
  message: Message
  /** Why it failed. Undefined while it is still being sent. */
  error?: Error
}

export interface Outbox<Message> {
  unsent: Array<Unsent<Message>>
  submit: (message: Message) => void
  /** Removes a failed message from `unsent`. */
  remove: (key: number) => void
}

/** Lists each message until `send` has resolved, and keeps it with its error if `send` rejects. */
export function useOutbox<Message> (send: (message: Message) => Promise<unknown>): Outbox<Message> {
  const [unsent, setUnsent] = useState<Array<Unsent<Message>>>([])
  const nextKey = useRef(0)

  function submit (message: Message): void {
    const key = nextKey.current++
    setUnsent((items) => [...items, { key, message }])
    send(message).then(() => remove(key), (error: Error) => fail(key, error))
  }

  function fail (key: number, error: Error): void {
    setUnsent((items) => items.map((item) => item.key === key ? { ...item, error } : item))
  }

  function remove (key: number): void {
    setUnsent((items) => items.filter((item) => item.key !== key))
  }

  return { unsent, submit, remove }
}
