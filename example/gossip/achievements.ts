// Handlers for a game's achievements, which are stored in this node's memory.
import { buildAchievement, type Achievement, type Errors } from './build-achievement.ts'
import { fail, TRY_AGAIN } from './responses.ts'
import type { Request } from './protocol.ts'
import type { Handlers, Result, Session, Ws } from './session.ts'

const PAGE_SIZE = 10
const MAX_POINTS = 500
/** Bounds memory use, because achievements without points do not count towards MAX_POINTS. */
const MAX_ACHIEVEMENTS = 500

type Change = Request<'achievements/create' | 'achievements/update' | 'achievements/delete'>

export const achievements: Handlers<Change['event'] | 'achievements/sync'> = {
  'achievements/sync' (request, session, ws) {
    if (!hasRef(request)) return withoutRef(request, session, ws)
    const { event, ref } = request
    const all = [...session.network.achievementsOf(session.game).values()]
      .sort((a, b) => a.title < b.title ? -1 : 1)
    const pageCount = Math.max(1, Math.ceil(all.length / PAGE_SIZE))
    return ws.push(Array.from({ length: pageCount }, (_, page) => {
      const achievements = all.slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE)
      return { event, ref, payload: { total: all.length, achievements } }
    }))
  },

  'achievements/create' (request, session, ws) {
    if (!hasRef(request)) return withoutRef(request, session, ws)
    const stored = session.network.achievementsOf(session.game)
    const built = buildAchievement(request.payload)
    if ('errors' in built) return reject(built.errors, request, ws)
    const points = [...stored.values()].reduce((sum, { points }) => sum + points, 0)
    if (points >= MAX_POINTS || stored.size >= MAX_ACHIEVEMENTS) {
      return reject({ points: ['no points left'] }, request, ws)
    }
    return save(built.achievement, stored, request, ws)
  },

  'achievements/update' (request, session, ws) {
    if (!hasRef(request)) return withoutRef(request, session, ws)
    const stored = session.network.achievementsOf(session.game)
    const existing = stored.get(keyOf(request))
    if (existing === undefined) return reject({ key: ['not found'] }, request, ws)
    const built = buildAchievement(request.payload, existing)
    if ('errors' in built) return reject(built.errors, request, ws)
    return save(built.achievement, stored, request, ws)
  },

  'achievements/delete' (request, session, ws) {
    if (!hasRef(request)) return withoutRef(request, session, ws)
    const key = keyOf(request)
    if (!session.network.achievementsOf(session.game).delete(key)) {
      return reject({ key: ['not found'] }, request, ws)
    }
    return ws.push({ event: request.event, ref: request.ref, status: 'success', payload: { key } })
  }
}

function hasRef ({ ref }: Request): boolean {
  return ref !== undefined && ref !== null
}

function withoutRef (request: Request, session: Session, ws: Ws): Result {
  if ('ref' in request) return fail(TRY_AGAIN, request, session, ws)
}

function keyOf ({ payload }: Change): string {
  return typeof payload?.key === 'string' ? payload.key : ''
}

function reject (errors: Errors, { event, ref }: Change, ws: Ws): Result {
  return ws.push({ event, ref, status: 'failure', payload: { errors } })
}

function save (
  achievement: Achievement,
  stored: Map<string, Achievement>,
  { event, ref }: Request<'achievements/create' | 'achievements/update'>,
  ws: Ws
): Result {
  stored.set(achievement.key, achievement)
  return ws.push({ event, ref, status: 'success', payload: achievement })
}
