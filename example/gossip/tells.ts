// The handler for tells: private messages between players.
import { confirm, fail } from './responses.ts'
import type { Handlers } from './session.ts'
import { topics } from './topics.ts'

export const tells: Handlers<'tells/send'> = {
  'tells/send' (request, session, ws) {
    const { network, game } = session
    const { to_game: toGame, ...tell } = request.payload
    const reject = (error: string) => fail(error, request, session, ws)
    if (!isValidDate(tell.sent_at)) return reject('invalid payload')
    const receiver = network.games.findInAnyCase(toGame)
    const to = receiver && network.find(receiver.short_name)
    const from = network.find(game.short_name)
    if (!receiver || !to || !from) return reject('game offline')
    if (!to.supports.includes('tells')) return reject('not supported')
    if (!isAmong(from.players, tell.from_name)) return reject('sending player offline')
    if (!isAmong(to.players, tell.to_name)) return reject('receiving player offline')
    // `ws.publish` would skip this connection, whose game may be the recipient.
    ws.server.websock.publish(topics.tells(receiver.short_name), {
      event: 'tells/receive',
      payload: { from_game: game.short_name, ...tell }
    })
    return confirm(request, session, ws)
  }
}

/** Rejects dates such as February 30. The schema only checks the format. */
function isValidDate (sentAt: string): boolean {
  const seconds = sentAt.slice(0, 19)
  const at = new Date(`${seconds}Z`)
  return !Number.isNaN(at.getTime()) && at.toISOString().startsWith(seconds)
}

function isAmong (players: readonly string[], name: string): boolean {
  return players.some((player) => player.toLowerCase() === name.toLowerCase())
}
