import { useState } from 'react'
import { USER_IDS, USER_NAMES, type UserId } from '../../shared/users.ts'
import { logIn, type Session } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'
import { Brand } from '../ui/icon.tsx'

const HINTS: Record<UserId, string> = {
  ann: 'Admin: manages members',
  bob: 'Editor: edits and moves cards',
  cy: 'Viewer: reads and comments',
  dee: 'Admin of another board'
}

export function Login ({ onLogin }: { onLogin: (session: Session) => void }) {
  const [isPending, setIsPending] = useState(false)
  const [hasFailed, setHasFailed] = useState(false)

  function handleChoice (user: UserId): void {
    setIsPending(true)
    logIn(user).then(onLogin, handleFailure).finally(() => setIsPending(false))
  }

  function handleFailure (error: unknown): void {
    console.error(error)
    setHasFailed(true)
  }

  return (
    <main className='login'>
      <Brand />
      <h1>Choose an account</h1>
      <p className='soft'>Log in as somebody else in a second tab to work together.</p>
      <ul>
        {USER_IDS.map((user) => (
          <li key={user}>
            <button disabled={isPending} onClick={() => handleChoice(user)}>
              <Avatar user={user} />
              <span><strong>{USER_NAMES[user]}</strong><small>{HINTS[user]}</small></span>
            </button>
          </li>
        ))}
      </ul>
      {hasFailed && (
        <p className='notice bad' role='alert'>The login has failed. Try again later.</p>
      )}
    </main>
  )
}
