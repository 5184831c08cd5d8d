import type { z } from 'zod'
import type * as schemas from './schemas.ts'

export type Board = z.infer<typeof schemas.Board>
export type BoardChange = z.infer<typeof schemas.BoardChange>
export type BoardSnapshot = z.infer<typeof schemas.BoardSnapshot>
export type Card = z.infer<typeof schemas.Card>
export type CardFields = z.infer<typeof schemas.CardFields>
export type Comment = z.infer<typeof schemas.Comment>
export type Member = z.infer<typeof schemas.Member>
export type Refetch = z.infer<typeof schemas.Refetch>
