/** A circle with initials. It is decoration: the name is always next to it. */
export function Avatar ({ name }: { name: string }) {
  const initials = name.split(' ').map((word) => word.charAt(0)).join('')
  return <span className='avatar' aria-hidden='true'>{initials}</span>
}
