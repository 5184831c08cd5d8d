import { USER_NAMES, type UserId } from '../../shared/users.ts'

export function Avatar ({ user }: { user: UserId }) {
  const name = USER_NAMES[user]
  return (
    <span className='avatar' data-user={user} role='img' aria-label={name} title={name}>
      {name.split(' ').map((word) => word[0])}
    </span>
  )
}
