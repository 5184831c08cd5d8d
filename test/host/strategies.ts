import type { IncomingMessage } from 'node:http'
import type { FastifyInstance } from 'fastify'

type Strategy = Parameters<FastifyInstance['addConstraintStrategy']>[0]

/** `added` is for `addConstraintStrategy`, and `renamed` for a key that is not the name. */
export const STRATEGY_KINDS = ['object', 'class', 'socket', 'renamed', 'added', 'async'] as const
export type StrategyKind = typeof STRATEGY_KINDS[number]

/** Creates a constraint strategy that matches the derived value exactly. */
export function strategyOf (
  name: string, deriveConstraint: (request: IncomingMessage, ...rest: any[]) => unknown
): Strategy {
  return { name, deriveConstraint, storage: () => new Map(), validate () {} } as never
}

/** Creates a strategy whose value is that of a request header. */
export function createStrategy (kind: StrategyKind, name: string, header: string): Strategy {
  switch (kind) {
    case 'class': return new HeaderStrategy(name, header) as never
    case 'socket':
      return strategyOf(name, ({ socket, headers }) => socket.remoteAddress && headers[header])
    case 'async':
      return strategyOf(name, ({ headers }, _context, done) => {
        setImmediate(done, null, headers[header])
      })
    case 'object':
    case 'renamed':
    case 'added': return strategyOf(name, ({ headers }) => headers[header])
  }
}

class HeaderStrategy {
  readonly name: string
  readonly #header: string

  constructor (name: string, header: string) {
    this.name = name
    this.#header = header
  }

  storage () { return new Map() }
  deriveConstraint ({ headers }: IncomingMessage) { return headers[this.#header] }
}
