import { CHANNELS, GAMES, PLAYERS, STATUS_OF_ALL, TELLS } from './requests.ts'
import { AUTHENTICATION, ENVELOPE, LIMITS, MALFORMED } from './sessions.ts'

/** The tables that hold on any number of nodes. `tap --grep=/node/ --grep=/tells/` runs one. */
export const TABLES = {
  'status of all games': STATUS_OF_ALL,
  envelope: ENVELOPE,
  'malformed requests': MALFORMED,
  authentication: AUTHENTICATION,
  channels: CHANNELS,
  players: PLAYERS,
  tells: TELLS,
  games: GAMES,
  limits: LIMITS
}
