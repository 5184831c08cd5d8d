import { useEffect, useRef, useState, useSyncExternalStore } from 'react'
import {
  join,
  type Client,
  type ClientContract,
  type ClientState,
  type Incoming,
  type JoinRequest,
  type JoinResult
} from 'fastify-websock/client'

/** Returns the status of the connection, and renders again when it changes. */
export function useStatus<C extends ClientContract> (client: Client<C>): ClientState['status'] {
  return useSyncExternalStore(
    client.subscribe,
    () => client.getSnapshot().status,
    () => 'connecting'
  )
}

/** Computes the value of a room. Both functions return a new value, like a React reducer. */
export interface RoomReducer<Result, Message, Value> {
  /** Called after each join. `previous` is set only if the messages that follow continue it. */
  onJoin: (result: Result, previous: Value | undefined) => Value
  onMessage: (value: Value, message: Message) => Value
}

export interface Room<Value> {
  /** Undefined until the first join has succeeded. It is kept while the client is offline. */
  value?: Value | undefined
  /** Set when the server has rejected or revoked the join, or the client is closed. */
  error?: Error
}

/** Joins a room while the component is mounted, and switches rooms when `request` changes. */
export function useJoin<C extends ClientContract, const M extends JoinRequest<C>, Value> (
  client: Client<C>,
  request: M,
  reducer: RoomReducer<JoinResult<C, 'event', M>, Incoming<C>, Value>
): Room<Value> {
  // Requests are compared by content, so callers can pass an object literal.
  const key = JSON.stringify(request)
  const [state, setState] = useState<{ client: Client<C>, key: string, room: Room<Value> }>()

  const latestReducer = useRef(reducer)
  useEffect(() => {
    latestReducer.current = reducer
  })

  useEffect(() => {
    let value: Value
    const subscription = join(client, request, {
      onJoin ({ result, recovered }) {
        value = latestReducer.current.onJoin(result, recovered ? value : undefined)
        setState({ client, key, room: { value } })
      },
      onMessage (message) {
        value = latestReducer.current.onMessage(value, message)
        setState({ client, key, room: { value } })
      },
      onError (error) {
        setState({ client, key, room: { value, error } })
      }
    })
    return () => {
      subscription.leave()
      setState(undefined)
    }
  }, [client, key])

  // The first render after a switch must not show the previous room, or another user's.
  return state?.client === client && state.key === key ? state.room : {}
}
