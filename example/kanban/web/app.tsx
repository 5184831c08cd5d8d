import { QueryClientProvider } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import { Login } from './features/login.tsx'
import { logOut, SessionContext, watchForLogout, type Session } from './session.ts'
import { Workspace } from './workspace.tsx'

export function App ({ restoredSession }: { restoredSession: Session | undefined }) {
  const [session, setSession] = useState(restoredSession)
  useEffect(() => session && watchForLogout(session), [session])

  if (session === undefined) {
    return <Login onLogin={setSession} />
  }

  const handleLogout = (): void => {
    if (session.drafts.hasText() && !confirm('Discard your drafts and log out?')) {
      return
    }
    logOut(session)
    setSession(undefined)
  }

  return (
    <SessionContext.Provider value={session}>
      <QueryClientProvider client={session.queries}>
        <Workspace onLogout={handleLogout} />
      </QueryClientProvider>
    </SessionContext.Provider>
  )
}
