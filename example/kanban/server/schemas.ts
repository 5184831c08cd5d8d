import { z } from 'zod'
import { COLUMNS, LABELS } from '../shared/board.ts'
import { MAX_DESCRIPTION_LENGTH, MAX_TITLE_LENGTH } from '../shared/limits.ts'
import { ROLES } from '../shared/roles.ts'
import { USER_IDS } from '../shared/users.ts'

export const Id = z.string().min(1).max(64)
export const UserId = z.enum(USER_IDS)
export const Column = z.enum(COLUMNS)

export const OnBoard = z.object({ boardId: Id.meta({ examples: ['launch'] }) })
export const OnCard = OnBoard.extend({ cardId: Id })

export const Board = z.object({ id: Id, name: z.string() })

export const Member = z.object({ user: UserId, role: z.enum(ROLES) })

/** What a user can edit. The form shows these messages beside its fields. */
export const CardFields = z.object({
  title: z.string().trim()
    .min(1, 'Enter a title')
    .max(MAX_TITLE_LENGTH, `Use at most ${MAX_TITLE_LENGTH} characters`),
  description: z.string().trim()
    .max(MAX_DESCRIPTION_LENGTH, `Use at most ${MAX_DESCRIPTION_LENGTH} characters`),
  label: z.enum(LABELS),
  assignee: UserId.nullable(),
  dueAt: z.date()
    .min(new Date('2000-01-01'), 'Choose a date from 2000 on')
    .max(new Date('2099-12-31'), 'Choose a date before 2100')
    .nullable()
})

export const Card = CardFields.extend({
  id: Id,
  boardId: Id,
  /** Counts the cards of a board, for people to refer to. */
  number: z.int(),
  column: Column,
  /** Counts the edits of the fields. Moves, comments and locks do not change it. */
  version: z.int(),
  editedBy: UserId,
  lockedBy: UserId.nullable(),
  commentCount: z.int()
})

export const Comment = z.object({ id: Id, author: UserId, text: z.string(), at: z.date() })

/** Applying a change twice does no harm, because it can be in a snapshot and follow it too. */
export const BoardChange = z.discriminatedUnion('type', [
  z.object({ type: z.literal('cardSaved'), card: Card }),
  z.object({ type: z.literal('cardDeleted'), cardId: Id }),
  z.object({ type: z.literal('memberSaved'), member: Member }),
  z.object({ type: z.literal('memberRemoved'), user: UserId })
])

/** Names the queries that a page must fetch again. */
export const Refetch = z.object({
  refetch: z.array(z.object({ path: z.enum(['boards.list', 'overview.openCards']) }))
})
