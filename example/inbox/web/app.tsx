import { useEffect, useState } from 'react'
import { Inbox } from './inbox.tsx'
import { Login } from './login.tsx'
import { logOut, watchForLogout, type Session } from './session.ts'

export function App ({ restoredSession }: { restoredSession: Session | undefined }) {
  const [session, setSession] = useState(restoredSession)
  useEffect(() => session && watchForLogout(session), [session])

  if (session === undefined) {
    return <Login onLogin={setSession} />
  }

  const handleLogout = (): void => {
    logOut(session)
    setSession(undefined)
  }
  return <Inbox session={session} onLogout={handleLogout} />
}
