import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { ROLES, type Role } from '../../shared/roles.ts'
import { USER_IDS, USER_NAMES, type UserId } from '../../shared/users.ts'
import type { Board } from '../connection.ts'
import { useSession } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { SaveErrorNotice } from '../ui/errors.tsx'
import { capitalize, Select } from '../ui/select.tsx'
import { ResetNotice } from './reset.tsx'

interface MembersDialogProps {
  board: Board
  canManage: boolean
  onClose: () => void
}

export function MembersDialog ({ board, canManage, onClose }: MembersDialogProps) {
  // An admin also sees the users who can be added.
  const users = canManage ? USER_IDS : board.members.map(({ user }) => user).toSorted()
  return (
    <Dialog title='Members' onClose={onClose}>
      <ResetNotice />
      <ul className='members'>
        {users.map((user) => (
          <MemberRow key={user} board={board} user={user} canManage={canManage} />
        ))}
      </ul>
    </Dialog>
  )
}

interface MemberRowProps {
  board: Board
  user: UserId
  canManage: boolean
}

function MemberRow ({ board, user, canManage }: MemberRowProps) {
  const { api, user: self } = useSession()
  const save = useMutation({ mutationFn: api.members.save })
  const remove = useMutation({ mutationFn: api.members.remove })

  const member = { boardId: board.id, user }
  const name = USER_NAMES[user]
  const role = board.members.find((other) => other.user === user)?.role
  const isEditable = canManage && user !== self

  function handleSave (chosen: Role): void {
    remove.reset()
    save.mutate({ ...member, role: chosen })
  }

  function handleRemove (): void {
    save.reset()
    remove.mutate(member)
  }

  return (
    <li>
      <Avatar user={user} />
      <span className='member-name'>
        {name}
        {user === self && <small> (you)</small>}
        {role === undefined && <small> (not a member)</small>}
      </span>
      {role && !isEditable && <span className='role'>{role}</span>}
      {isEditable && (
        <Controls key={role} name={name} role={role} onSave={handleSave} onRemove={handleRemove} />
      )}
      <SaveErrorNotice error={save.error ?? remove.error} />
    </li>
  )
}

interface ControlsProps {
  name: string
  role: Role | undefined
  onSave: (role: Role) => void
  onRemove: () => void
}

/** Add and Remove each have their own place, so that a second press cannot undo the first. */
function Controls ({ name, role, onSave, onRemove }: ControlsProps) {
  // A select changes at each arrow key, so only the button saves.
  const [chosen, setChosen] = useState(role ?? 'viewer')

  return (
    <div className='member-controls'>
      <Select
        aria-label={`Role of ${name}`}
        options={ROLES}
        value={chosen}
        nameOf={capitalize}
        onChange={setChosen}
      />
      {role === undefined && (
        <button aria-label={`Add ${name}`} onClick={() => onSave(chosen)}>Add</button>
      )}
      {role && chosen !== role && (
        <button className='primary' aria-label={`Save ${name}`} onClick={() => onSave(chosen)}>
          Save
        </button>
      )}
      {role && (
        <button className='quiet danger' aria-label={`Remove ${name}`} onClick={onRemove}>
          Remove
        </button>
      )}
    </div>
  )
}
