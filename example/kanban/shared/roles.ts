/** Each role may do all that the roles before it may. */
export const ROLES = ['viewer', 'editor', 'admin'] as const
export type Role = typeof ROLES[number]

/** Whether a role is enough. A user who is no member has no role. */
export function allows (role: Role | undefined, needed: Role): boolean {
  return role !== undefined && ROLES.indexOf(role) >= ROLES.indexOf(needed)
}
