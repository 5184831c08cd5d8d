'use strict'

/** Returns the schema of the message in `load/tickets.js`. Elysia passes its own TypeBox. */
function buildTicketsSchema (Type) {
  const nullable = (schema) => Type.Union([schema, Type.Null()])
  const DateTime = Type.String({ format: 'date-time' })
  const Ticket = Type.Object({
    id: Type.String(),
    title: Type.String(),
    description: nullable(Type.String()),
    status: Type.Union([Type.Literal('open'), Type.Literal('pending'), Type.Literal('closed')]),
    isUrgent: Type.Boolean({ default: false }),
    replies: Type.Integer(),
    hoursSpent: Type.Number(),
    author: Type.Object({ id: Type.Integer(), name: Type.String() }),
    tags: Type.Array(Type.String()),
    fields: Type.Record(Type.String(), Type.String()),
    createdAt: DateTime,
    closedAt: nullable(DateTime)
  })
  return Type.Object({ type: Type.Literal('tickets'), rows: Type.Array(Ticket) })
}

module.exports = { buildTicketsSchema }
