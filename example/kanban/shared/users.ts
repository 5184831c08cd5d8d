export const USER_IDS = ['ann', 'bob', 'cy', 'dee'] as const
export type UserId = typeof USER_IDS[number]

/** The demo accounts. They have no passwords. */
export const USER_NAMES: Readonly<Record<UserId, string>> = {
  ann: 'Ann Okafor',
  bob: 'Bob Lindqvist',
  cy: 'Cy Tanaka',
  dee: 'Dee Moreau'
}

export function firstNameOf (user: UserId): string {
  return USER_NAMES[user].replace(/ .*/, '')
}
