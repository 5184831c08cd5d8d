import { useStatus } from 'fastify-websock/react'
import { useEffect, useState } from 'react'
import { useSession } from '../session.ts'

const STATUS_TEXTS = {
  connecting: 'Connecting',
  open: 'Online',
  waiting: 'Offline',
  closed: 'Logged out'
}

export function ConnectionStatus () {
  const { client } = useSession()
  const status = useStatus(client)
  const [wasRejected, setWasRejected] = useState(false)

  // A browser's WebSocket reports no `httpStatus`. Only the attempts with long polling have one.
  useEffect(() => client.subscribe((state) => {
    if (state.status === 'open' || state.status === 'closed') {
      setWasRejected(false)
    } else if (state.status === 'waiting' && state.httpStatus !== undefined) {
      setWasRejected(state.httpStatus < 500)
    }
  }), [client])

  return (
    <p className='status' role='status' data-status={status}>
      {wasRejected ? 'Rejected by the server' : STATUS_TEXTS[status]}
    </p>
  )
}
