import type { Board, BoardChange } from '../connection.ts'

/** Returns the board with one change applied to it. */
export function applyChange (board: Board, change: BoardChange): Board {
  switch (change.type) {
    case 'cardSaved':
      return { ...board, cards: upsert(board.cards, change.card, 'id') }
    case 'cardDeleted':
      return { ...board, cards: board.cards.filter(({ id }) => id !== change.cardId) }
    case 'memberSaved':
      return { ...board, members: upsert(board.members, change.member, 'user') }
    case 'memberRemoved':
      return { ...board, members: board.members.filter(({ user }) => user !== change.user) }
  }
}

/** Replaces the item that has the same key, or else appends it. */
export function upsert<Item> (items: Item[], item: Item, key: keyof Item): Item[] {
  const index = items.findIndex((other) => other[key] === item[key])
  return index === -1 ? [...items, item] : items.with(index, item)
}
