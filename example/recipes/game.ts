import { Type, type Static } from '@fastify/type-provider-typebox'

const MarkSchema = Type.Enum(['x', 'o'])
export type Mark = Static<typeof MarkSchema>

const Result = Type.Object({
  /** Missing after a draw. */
  winner: Type.Optional(MarkSchema),
  by: Type.Enum(['line', 'draw', 'timeout', 'forfeit'])
})

const Player = Type.Object({ name: Type.String(), online: Type.Boolean() })

export const Snapshot = Type.Object({
  event: Type.Literal('snapshot'),
  players: Type.Object({ x: Player, o: Player }),
  cells: Type.Array(Type.Union([MarkSchema, Type.Null()])),
  /** False until both players are online at the same time. */
  started: Type.Boolean(),
  turn: MarkSchema,
  /** A duration and not a time, because the client's clock may be wrong. */
  remainingMs: Type.Integer(),
  result: Type.Optional(Result)
})

/** The cell that each player points at, if they have pointed since the last tick. */
export const Pointers = Type.Object({
  event: Type.Literal('pointers'),
  x: Type.Optional(Type.Integer()),
  o: Type.Optional(Type.Integer())
})

export type Update = Static<typeof Snapshot> | Static<typeof Pointers>

export interface GameOptions {
  readonly names: Readonly<Record<Mark, string>>
  /**
   * Called with each message for everybody in the room. Hidden information, such as a hand of
   * cards, needs a topic for each player instead.
   */
  readonly onUpdate: (update: Update) => void
  /** Called when the game has not started in `START_MS`, or has been over for `KEEP_RESULT_MS`. */
  readonly onExpire: () => void
}

interface Seat {
  /** The address of the player's connection, while they are online. */
  address?: string | undefined
  graceTimer?: NodeJS.Timeout
}

/** How long a new game waits for its players. */
const START_MS = 300_000
const TURN_MS = 30_000
const GRACE_MS = 10_000
const TICK_MS = 50
/** How long a player who reconnects after the end can still see the result. */
const KEEP_RESULT_MS = 60_000

const OPPONENT = { x: 'o', o: 'x' } as const
const LINES = [
  [0, 1, 2], [3, 4, 5], [6, 7, 8],
  [0, 3, 6], [1, 4, 7], [2, 5, 8],
  [0, 4, 8], [2, 4, 6]
]

/**
 * One game of tic-tac-toe: the state that its connections share, and its timers.
 * Every method is synchronous, so no other message or timer can interrupt a change.
 *
 * An error in one of these timers is an uncaught exception. If you add work that can fail there,
 * such as saving the result, catch its errors.
 */
export class Game {
  readonly #options: GameOptions
  readonly #seats: Record<Mark, Seat> = { x: {}, o: {} }
  readonly #cells = new Array<Mark | null>(9).fill(null)
  #started = false
  #turn: Mark = 'x'
  #turnEndsAt = 0
  #result: Static<typeof Result> | undefined
  #pendingPointers: Partial<Record<Mark, number>> = {}
  #turnTimer: NodeJS.Timeout | undefined
  #tickTimer: NodeJS.Timeout | undefined
  #expiryTimer: NodeJS.Timeout | undefined

  constructor (options: GameOptions) {
    this.#options = options
    this.#expiryTimer = setTimeout(options.onExpire, START_MS)
  }

  /** Returns the mark of a player, or undefined for a spectator. */
  markOf (name: string): Mark | undefined {
    return (['x', 'o'] as const).find((mark) => this.#options.names[mark] === name)
  }

  snapshot (): Static<typeof Snapshot> {
    const snapshot: Static<typeof Snapshot> = {
      event: 'snapshot',
      players: { x: this.#describePlayer('x'), o: this.#describePlayer('o') },
      cells: [...this.#cells],
      started: this.#started,
      turn: this.#turn,
      remainingMs: this.#started ? Math.max(0, this.#turnEndsAt - Date.now()) : TURN_MS
    }
    if (this.#result === undefined) {
      return snapshot
    }
    return { ...snapshot, remainingMs: 0, result: this.#result }
  }

  /** Gives a player's seat to a connection. Returns the address of the one that had it, if any. */
  connect (mark: Mark, address: string): string | undefined {
    const seat = this.#seats[mark]
    const previous = seat.address
    seat.address = address
    clearTimeout(seat.graceTimer)
    if (!this.#started && this.#seats[OPPONENT[mark]].address !== undefined) {
      this.#started = true
      clearTimeout(this.#expiryTimer)
      this.#startTurn('x')
    }
    this.#sendSnapshot()
    return previous
  }

  /** Starts the player's grace period, unless a newer connection has taken the seat. */
  disconnect (mark: Mark, address: string): void {
    const seat = this.#seats[mark]
    if (seat.address !== address) {
      return
    }
    seat.address = undefined
    if (this.#started && this.#result === undefined) {
      seat.graceTimer = setTimeout(() => {
        this.#finish({ winner: OPPONENT[mark], by: 'forfeit' })
      }, GRACE_MS)
    }
    this.#sendSnapshot()
  }

  /** Makes a move, or returns the reason why it is not allowed. */
  move (mark: Mark, cell: number): string | undefined {
    if (!this.#started) {
      return 'the game has not started'
    }
    if (this.#result !== undefined) {
      return 'the game is over'
    }
    if (mark !== this.#turn) {
      return 'it is not your turn'
    }
    if (this.#cells[cell] !== null) {
      return 'the cell is taken'
    }

    this.#cells[cell] = mark
    if (LINES.some((line) => line.every((index) => this.#cells[index] === mark))) {
      this.#finish({ winner: mark, by: 'line' })
    } else if (!this.#cells.includes(null)) {
      this.#finish({ by: 'draw' })
    } else {
      this.#startTurn(OPPONENT[mark])
      this.#sendSnapshot()
    }
  }

  /** Records where a player points. The next tick sends only the latest cell of each player. */
  point (mark: Mark, cell: number): void {
    if (this.#result !== undefined) {
      return
    }
    this.#pendingPointers[mark] = cell
    this.#tickTimer ??= setTimeout(() => this.#tick(), TICK_MS)
  }

  stopTimers (): void {
    clearTimeout(this.#turnTimer)
    clearTimeout(this.#tickTimer)
    clearTimeout(this.#expiryTimer)
    clearTimeout(this.#seats.x.graceTimer)
    clearTimeout(this.#seats.o.graceTimer)
  }

  #startTurn (mark: Mark): void {
    this.#turn = mark
    this.#turnEndsAt = Date.now() + TURN_MS
    clearTimeout(this.#turnTimer)
    this.#turnTimer = setTimeout(() => {
      this.#finish({ winner: OPPONENT[mark], by: 'timeout' })
    }, TURN_MS)
  }

  #describePlayer (mark: Mark): Static<typeof Player> {
    return { name: this.#options.names[mark], online: this.#seats[mark].address !== undefined }
  }

  #sendSnapshot (): void {
    this.#options.onUpdate(this.snapshot())
  }

  #finish (result: Static<typeof Result>): void {
    this.#result = result
    this.stopTimers()
    this.#expiryTimer = setTimeout(this.#options.onExpire, KEEP_RESULT_MS)
    this.#sendSnapshot()
  }

  #tick (): void {
    const pointers = this.#pendingPointers
    this.#pendingPointers = {}
    this.#tickTimer = undefined
    this.#options.onUpdate({ event: 'pointers', ...pointers })
  }
}
