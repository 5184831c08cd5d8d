import { useStatus } from './hooks.ts'
import type { Session } from './session.ts'

const STATUS_LABELS = {
  connecting: 'Connecting…',
  open: 'Online',
  waiting: 'Offline',
  closed: 'Session expired'
}

export function Header ({ session, onLogout }: { session: Session, onLogout: () => void }) {
  const status = useStatus(session.client)
  return (
    <header className='top'>
      <h1>Inbox</h1>
      <span className='status' role='status' data-status={status}>{STATUS_LABELS[status]}</span>
      <span className='account'>{session.account.name}</span>
      <button onClick={onLogout}>{status === 'closed' ? 'Log in again' : 'Log out'}</button>
    </header>
  )
}
