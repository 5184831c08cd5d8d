import { useMutation } from '@tanstack/react-query'
import { ROLES } from '../../shared/roles.ts'
import { USER_IDS, USER_NAMES, type UserId } from '../../shared/users.ts'
import type { Board } from '../connection.ts'
import { useSession } from '../session.ts'
import { Avatar } from '../ui/avatar.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { SaveErrorNotice } from '../ui/errors.tsx'
import { capitalize, Select } from '../ui/select.tsx'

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

  function toggleMembership (): void {
    if (role) {
      save.reset()
      remove.mutate(member)
    } else {
      remove.reset()
      save.mutate({ ...member, role: 'viewer' })
    }
  }

  return (
    <li>
      <Avatar user={user} />
      <span className='member-name'>{name}{user === self && <small> (you)</small>}</span>
      {role && !isEditable && <span className='role'>{role}</span>}
      {role && isEditable && (
        <Select
          aria-label={`Role of ${name}`}
          options={ROLES}
          value={role}
          nameOf={capitalize}
          onChange={(chosen) => save.mutate({ ...member, role: chosen })}
        />
      )}
      {isEditable && (
        <button
          className={role && 'quiet danger'}
          aria-label={`${role ? 'Remove' : 'Add'} ${name}`}
          onClick={toggleMembership}
        >
          {role ? 'Remove' : 'Add'}
        </button>
      )}
      <SaveErrorNotice error={save.error ?? remove.error} />
    </li>
  )
}
