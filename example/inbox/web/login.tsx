import { useState } from 'react'
import { ACCOUNTS, type Account } from '../accounts.ts'
import { Avatar } from './avatar.tsx'
import { logIn, type Session } from './session.ts'

export function Login ({ onLogin }: { onLogin: (session: Session) => void }) {
  const [isPending, setIsPending] = useState(false)
  const [error, setError] = useState<Error>()

  function choose (account: Account): void {
    // A second login would leave the client of the first one connected.
    if (isPending) {
      return
    }
    setIsPending(true)
    logIn(account).then(onLogin, setError).finally(() => setIsPending(false))
  }

  return (
    <main className='login'>
      <h1>Support inbox</h1>
      <p>Choose a demo account. Log in as someone else in a second tab to work together.</p>
      <ul>
        {ACCOUNTS.map((account) => (
          <li key={account.id}>
            <button aria-disabled={isPending} onClick={() => choose(account)}>
              <Avatar name={account.name} />
              <strong>Log in as {account.name}</strong>
              <small>{account.role}</small>
            </button>
          </li>
        ))}
      </ul>
      {error && <p className='error' role='alert'>Could not log in: {error.message}</p>}
      <small>The code is in <code>example/inbox</code>. <a href='/'>All examples</a></small>
    </main>
  )
}
