import { Type, type Static, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { CallbacksOf, SchemaContract } from 'fastify-websock'
import type { Account } from '../accounts.ts'
import { MAX_REPLY_LENGTH } from '../limits.ts'

const Id = Type.String({ maxLength: 32, description: 'A conversation', examples: ['parcel'] })
const At = Type.Integer({ description: 'Unix time in milliseconds' })
const Names = Type.Array(Type.String())

const Listed = Type.Object({ id: Id, customer: Type.String(), subject: Type.String() })

const Said = Type.Object({
  event: Type.Literal('said'),
  author: Type.String(),
  at: At,
  text: Type.String()
})
const VoucherSent = Type.Object({
  event: Type.Literal('voucherSent'),
  author: Type.String(),
  at: At,
  euros: Type.Integer(),
  code: Type.String()
})
const Typing = Type.Object({ event: Type.Literal('typing'), author: Type.String() })
const Viewers = Type.Object({ event: Type.Literal('viewers'), names: Names })
const TokenQuestion = Type.Object({ event: Type.Literal('token') })

export const schema = {
  summary: 'A shared support inbox',
  description: 'The server first asks for a token, which `POST /inbox/login` returns.',
  tags: ['demo'],
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('list') }),
      Type.Object({ event: Type.Literal('preview'), id: Id }),
      Type.Object({ event: Type.Literal('open'), id: Id }),
      Type.Object({
        event: Type.Literal('say'),
        id: Id,
        text: Type.String({ minLength: 1, maxLength: MAX_REPLY_LENGTH })
      }),
      Type.Object({
        event: Type.Literal('sendVoucher'),
        id: Id,
        euros: Type.Integer({ minimum: 1 })
      }),
      Type.Object({ event: Type.Literal('typing'), id: Id })
    ]),
    send: Type.Union([Said, VoucherSent, Typing, Viewers, TokenQuestion]),
    answer: Type.Object({ token: Type.String({ maxLength: 1024 }) }),
    joins: {
      list: Type.Array(Listed),
      preview: Type.Object({ question: Type.String() }),
      open: Type.Object({ question: Type.String(), viewers: Names })
    },
    replies: {
      say: Type.Null(),
      sendVoucher: Type.Object({ code: Type.String() })
    }
  }
}

/** A conversation as the list shows it. */
export type Summary = Static<typeof Listed>
/** An entry in the history of a conversation. */
export type Entry = Static<typeof Said | typeof VoucherSent>
/** The signal that someone is typing. */
export type TypingSignal = Static<typeof Typing>

/** The state of a connection. */
export interface State {
  readonly account: Account
}

/** The server's callbacks, by kind of message. */
export type Callbacks = CallbacksOf<TypeBoxTypeProvider, typeof schema, State>
/** The message types for the client. */
export type Contract = SchemaContract<TypeBoxTypeProvider, typeof schema>
