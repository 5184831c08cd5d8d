'use strict'

const { createRequire } = require('node:module')
const { join } = require('node:path')

// Loaded from the repository root, to get the version that this package is tested with.
const { Type } = createRequire(join(__dirname, '../../package.json'))('typebox')

/** The TypeBox schemas of this library's tasks. `request.js` has the same ones for zod. */
const Say = Type.Object({ type: Type.Literal('say'), id: Type.Integer(), text: Type.String() })
const Order = Type.Object({
  item: Type.String({ maxLength: 64 }),
  quantity: Type.Integer({ minimum: 1 })
})
const Receipt = Type.Object({ item: Type.String(), total: Type.Integer() })
const StreamInput = Type.Object({ count: Type.Integer(), isPaced: Type.Boolean() })
const Since = Type.Object({ since: Type.String() })
const Room = Type.Object({ room: Type.Integer() })
const Go = Type.Object({ event: Type.Literal('go'), count: Type.Integer() })

module.exports = { Go, Order, Receipt, Room, Say, Since, StreamInput, Type }
