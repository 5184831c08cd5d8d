'use strict'

const { Type } = require('../schemas')

/* The schemas of `app.js` for TypeBox, which the other servers need not load. */

const Card = Type.Object({
  id: Type.String(),
  title: Type.String(),
  author: Type.String(),
  done: Type.Boolean(),
  votes: Type.Integer(),
  createdAt: Type.String({ format: 'date-time' }),
  updatedAt: Type.String({ format: 'date-time' })
})

module.exports = {
  Order: Type.Object({
    item: Type.String({ maxLength: 64 }),
    quantity: Type.Integer({ minimum: 1 })
  }),
  Quote: Type.Object({ item: Type.String(), total: Type.Integer() }),
  Count: Type.Object({ count: Type.Integer() }),
  Card,
  Cards: Type.Array(Card),
  Token: Type.Object({ text: Type.String() }),
  Room: Type.Object({ room: Type.String() })
}
