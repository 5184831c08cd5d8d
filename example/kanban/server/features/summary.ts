import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { USER_NAMES } from '../../shared/users.ts'
import { onBoard } from '../procedure.ts'
import { OnBoard } from '../schemas.ts'
import type { Card } from '../types.ts'

/** About the pace of an LLM, for which this stands in. */
const WORD_DELAY_MS = 35

export const summary = {
  write: onBoard('viewer').stream({
    description: 'Streams a summary of a board.',
    input: OnBoard,
    message: z.string(),
    async * handler ({ boardId }, { server, signal }) {
      const { name, cards } = await server.store.loadBoard(boardId)
      for (const word of describeBoard(name, cards).split(' ')) {
        // A generator cannot be stopped while it waits, so what it waits for gets the signal.
        await delay(WORD_DELAY_MS, undefined, { signal })
        yield `${word} `
      }
    }
  })
}

function describeBoard (name: string, cards: Card[]): string {
  const open = cards.filter(({ column }) => column !== 'done')
  const started = open.filter(({ column }) => column === 'doing')
  const unassigned = open.filter(({ assignee }) => assignee === null)
  return [
    `${name} has ${cards.length - open.length} of ${cards.length} cards done.`,
    ...started.map(describeStarted),
    `Open cards without an assignee: ${unassigned.length}.`
  ].join(' ')
}

function describeStarted ({ title, assignee }: Card): string {
  return assignee === null
    ? `“${title}” is in progress.`
    : `${USER_NAMES[assignee]} is working on “${title}”.`
}
