/** A member of the support team. */
export interface Account {
  readonly id: string
  readonly name: string
  readonly role: 'Team lead' | 'Agent'
  /** The largest voucher that they may send, in euros. */
  readonly voucherLimit: number
}

/** The demo accounts. The login page lists them, and they have no passwords. */
export const ACCOUNTS: readonly Account[] = [
  { id: 'ann', name: 'Ann', role: 'Team lead', voucherLimit: 100 },
  { id: 'bob', name: 'Bob', role: 'Agent', voucherLimit: 20 },
  { id: 'cleo', name: 'Cleo', role: 'Agent', voucherLimit: 20 }
]

export function findAccount (id: string | null): Account | undefined {
  return ACCOUNTS.find((account) => account.id === id)
}
