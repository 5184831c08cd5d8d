'use strict'

const { createHash } = require('node:crypto')

/** This many rows make 200 kB. */
const ROW_COUNT = 557
const HOUR_MS = 3_600_000

const STATUSES = ['open', 'pending', 'closed']
const NAMES = ['Ada Lovelace', 'Grace Hopper', 'Kurt Gödel', 'Alan Turing', 'Stanisław Ulam']
const TAGS = ['billing', 'export', 'regression']
const DESCRIPTIONS = [
  null,
  'The download stops after a minute, and the file is incomplete.',
  'Steps:\n1. Open "Reports"\n2. Choose last month\n3. Nothing happens',
  'Only since the update on Monday.'
]

/** Returns 200 kB of JSON with the rows of a support desk. `servers/tickets.js` has its schema. */
function ticketsMessage (number) {
  const rows = Array.from({ length: ROW_COUNT }, (_, index) => buildTicket(number + index))
  return JSON.stringify({ type: 'tickets', rows })
}

function buildTicket (number) {
  const status = STATUSES[number % STATUSES.length]
  const createdAtMs = Date.UTC(2026, 0, 1) + number * (HOUR_MS + 7001)
  return {
    id: createHash('md5').update(String(number)).digest('hex'),
    title: `Cannot export invoice ${number}`,
    description: DESCRIPTIONS[number % DESCRIPTIONS.length],
    status,
    isUrgent: number % 7 === 0,
    replies: number % 11,
    hoursSpent: number % 23 / 4,
    author: { id: 1000 + number % NAMES.length, name: NAMES[number % NAMES.length] },
    tags: TAGS.slice(number % (TAGS.length + 1)),
    fields: number % 2 === 0 ? { plan: 'team', region: 'eu-west' } : {},
    createdAt: new Date(createdAtMs),
    closedAt: status === 'closed' ? new Date(createdAtMs + 30 * HOUR_MS) : null
  }
}

module.exports = { ticketsMessage }
