import { useState } from 'react'
import { Inbox } from './inbox.tsx'
import { Login } from './login.tsx'
import { logOut, type Session } from './session.ts'

export function App ({ restoredSession }: { restoredSession: Session | undefined }) {
  const [session, setSession] = useState(restoredSession)

  if (session === undefined) {
    return <Login onLogin={setSession} />
  }

  const handleLogout = (): void => {
    logOut(session)
    setSession(undefined)
  }
  return <Inbox session={session} onLogout={handleLogout} />
}
