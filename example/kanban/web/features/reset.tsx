import { useQuery } from '@tanstack/react-query'
import { queryOf } from 'fastify-websock/client'
import { createContext, useContext, useEffect, useState, type ReactNode } from 'react'
import { useSession } from '../session.ts'

const TEXT = 'The server has restarted and reset the demo boards. What was saved before is lost.'
const STORAGE_KEY = 'kanban store'

const WasReset = createContext(false)

/** Shows a notice above its children when the store is not the one that this tab has seen. */
export function ResetWatcher ({ children }: { children: ReactNode }) {
  const { api } = useSession()
  // `Overview` fetches it again after each reconnect.
  const { data: storeId } = useQuery(queryOf(api.boards.storeId, undefined))
  const [knownId, setKnownId] = useState(() => sessionStorage.getItem(STORAGE_KEY) ?? undefined)
  if (knownId === undefined && storeId !== undefined) {
    setKnownId(storeId)
  }
  useEffect(() => {
    if (knownId !== undefined) {
      sessionStorage.setItem(STORAGE_KEY, knownId)
    }
  }, [knownId])
  const wasReset = storeId !== undefined && storeId !== knownId

  return (
    <WasReset value={wasReset}>
      {wasReset && (
        <div className='reset notice wait with-action'>
          <p role='alert'>{TEXT}</p>
          <button onClick={() => setKnownId(storeId)}>Dismiss</button>
        </div>
      )}
      {children}
    </WasReset>
  )
}

/** Repeats the notice in a dialog, which covers the one on the page. */
export function ResetNotice () {
  return useContext(WasReset) && <p className='reset notice wait' role='alert'>{TEXT}</p>
}
