import { setImmediate as turn } from 'node:timers/promises'
import type { Websock } from 'fastify-websock'
import type { Achievement } from './build-achievement.ts'
import { Directory } from './directory.ts'
import type { OnlineGame } from './directory-entry.ts'
import type { KnownGame, KnownGames } from './known-games.ts'
import type { Session } from './session.ts'
import type { LocalStatus } from './report.ts'

export interface NetworkOptions {
  readonly websock: Websock
  readonly games: KnownGames
  /**
   * How long a game stays online after its last activity, and how long after its last connection
   * `games/disconnect` is sent.
   */
  readonly onlineForMs: number
  /** A monotonic clock in milliseconds. */
  readonly now: () => number
}

/** The state that all connections of this node share. */
export class Network {
  readonly games: KnownGames
  readonly now: () => number
  readonly #directory: Directory
  readonly #sessions = new Map<string, Set<Session>>()
  readonly #achievements = new Map<string, Map<string, Achievement>>()
  #turns: Promise<unknown> = Promise.resolve()

  constructor (options: NetworkOptions) {
    this.games = options.games
    this.now = options.now
    this.#directory = new Directory(options, (game) => this.#announceDisconnect(game))
  }

  /** Finds an online game. */
  find (game: string): OnlineGame | undefined {
    return this.#directory.find(game)
  }

  /** Adds an authenticated connection. Returns false if its player list is too large. */
  enter (session: Session, game: KnownGame, players?: readonly string[]): boolean {
    const sessions = this.#sessions.get(game.short_name) ?? new Set()
    this.#sessions.set(game.short_name, sessions.add(session))
    session.game = game
    const isAccepted = this.touch(session, players)
    if (!isAccepted) sessions.delete(session)
    return isAccepted
  }

  leave (session: Session): void {
    if (this.#sessions.get(session.game.short_name)?.delete(session) === true) {
      this.#directory.leave(this.#statusOf(session))
    }
  }

  /**
   * Keeps the game online for another 60 s, optionally with a new player list. Returns false and
   * does nothing if that list is too large.
   */
  touch (session: Session, players?: readonly string[]): boolean {
    return this.#directory.touch(
      this.#statusOf(session),
      players?.filter((name) => name !== '')
    )
  }

  /** Resolves when all nodes have the activity that this node has reported. */
  replicated (): Promise<void> {
    return this.#directory.replicated()
  }

  /**
   * Resolves in a later turn of the event loop. Each caller gets its own turn, so that other
   * connections are served in between.
   */
  nextTurn (): Promise<unknown> {
    this.#turns = this.#turns.then(() => turn())
    return this.#turns
  }

  achievementsOf ({ short_name: game }: KnownGame): Map<string, Achievement> {
    const known = this.#achievements.get(game) ?? new Map<string, Achievement>()
    this.#achievements.set(game, known)
    return known
  }

  #statusOf ({ game: { short_name: game }, userAgent }: Session): LocalStatus {
    const sessions = [...this.#sessions.get(game) ?? []]
    return {
      game,
      sockets: sessions.length,
      supports: [...new Set(sessions.flatMap(({ supports }) => [...supports]))],
      channels: [...new Set(sessions.flatMap(({ channels }) => [...channels]))],
      userAgent
    }
  }

  #announceDisconnect (game: string): void {
    for (const sessions of this.#sessions.values()) {
      for (const { supports, ref } of sessions) {
        if (supports.has('games')) ref.post({ event: 'games/disconnect', payload: { game } })
      }
    }
  }
}
