// Handlers for the player lists of games.
import { respondForEachGame, confirm, fail, TRY_AGAIN } from './responses.ts'
import type { KnownGame } from './known-games.ts'
import type { Request } from './protocol.ts'
import type { Handlers, Session, Ws } from './session.ts'
import { topics } from './topics.ts'

export const players: Handlers<'players/sign-in' | 'players/sign-out' | 'players/status'> = {
  async 'players/sign-in' (request, session, ws) {
    const { payload: { name } } = request
    if (name === '') return fail('Name cannot be empty', request, session, ws)
    const before = playersOf(session)
    const isListed = before.includes(name)
    if (!session.network.touch(session, isListed ? before : [name, ...before])) {
      return fail(TRY_AGAIN, request, session, ws)
    }
    // Confirm only when every node can deliver a tell to this player.
    await session.network.replicated()
    if (!isListed) announce(request, session, ws)
    return confirm(request, session, ws)
  },

  'players/sign-out' (request, session, ws) {
    const { payload: { name } } = request
    const before = playersOf(session)
    session.network.touch(session, before.filter((other) => other !== name))
    if (!before.includes(name)) return
    announce(request, session, ws)
    return confirm(request, session, ws)
  },

  async 'players/status' (request, session, ws) {
    const { event, ref, payload } = request
    if (ref === undefined || ref === null) return
    const responseFor = (game: KnownGame) => {
      const online = session.network.find(game.short_name)
      return online && {
        event,
        ref,
        payload: {
          game: game.short_name,
          players: game.display_players === false ? [] : [...online.players]
        }
      }
    }
    if (payload?.game === undefined) return respondForEachGame(session, ws, responseFor)
    const game = session.network.games.find(payload.game)
    const response = game && responseFor(game)
    return response ? ws.push(response) : fail('unknown game', request, session, ws)
  }
}

/** The player list of the game, which all its connections share. */
function playersOf ({ network, game }: Session): readonly string[] {
  return network.find(game.short_name)?.players ?? []
}

function announce (
  { event, payload: { name } }: Request<'players/sign-in' | 'players/sign-out'>,
  { game }: Session,
  ws: Ws
): void {
  if (game.display === false || game.display_players === false) return
  const payload = { game: game.short_name, name }
  ws.publish(topics.players, { event, payload, notTo: game.short_name })
}
