// The removal of a member from one of their rooms, on two nodes.
import createError from '@fastify/error'
import t, { type Test } from 'tap'
import { createProcedure, typed, websock } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { buildApp } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const NotAMember = createError('NOT_A_MEMBER', 'You are not a member', 403)
const procedure = createProcedure<{ State: { user: string } }>()
const accessTo = (boardId: string, user: string): string => `access ${boardId} ${user}`

/** `afterCheck` runs when a join has read the membership, and can delay it like a slow database. */
async function startNodes (t: Test, afterCheck = async (): Promise<void> => {}) {
  const network = new MemoryNetwork({ log: true })
  const memberships = new Set([accessTo('red', 'ann'), accessTo('blue', 'ann')])
  const member = procedure.use(async ({ boardId }: { boardId: string }, { state, revokeOn }) => {
    await revokeOn(accessTo(boardId, state.user))
    const isMember = memberships.has(accessTo(boardId, state.user))
    await afterCheck()
    if (!isMember) throw new NotAMember()
  })
  const board = member.join({
    input: typed<{ boardId: string }>(),
    message: typed<{ card: number }>(),
    async handler ({ boardId }, call) { await call.subscribe(`board ${boardId}`) }
  })
  const route: any = { websocketHandler: { procedures: { board } } }

  async function startNode () {
    const { app } = buildApp(t)
    await app.register(websock, { engine: network.createEngine() })
    app.get('/', route)
    await app.ready()
    await app.websock.engineReady()
    const apiOf = async (user: string): Promise<any> =>
      (await drive(route, { app, state: { user }, timeoutMs: 20_000 })).api
    async function removeMember (boardId: string, user: string): Promise<void> {
      memberships.delete(accessTo(boardId, user))
      await app.websock.revoke(accessTo(boardId, user), { code: 'REMOVED' })
    }
    return { app, apiOf, removeMember }
  }

  return [await startNode(), await startNode()] as const
}

void t.test('removing a member on another node ends only that room', async (t) => {
  const [first, second] = await startNodes(t)
  const api = await first.apiOf('ann')
  const red = await api.board({ boardId: 'red' })
  const blue = await api.board({ boardId: 'blue' })
  await second.removeMember('red', 'ann')
  t.has(await red.revoked(), { statusCode: 403, code: 'REMOVED' })
  await t.rejects(api.board({ boardId: 'red' }), { code: 'NOT_A_MEMBER' })

  second.app.websock.broadcast('board blue', { card: 1 })
  t.strictSame(await blue.next(), { card: 1 })
})

void t.test('a removal during the membership check still ends the join', async (t) => {
  const checked = gate()
  const removed = gate()
  const [first, second] = await startNodes(t, async () => {
    checked.open()
    await removed.opened
  })
  const api = await first.apiOf('ann')
  // The revocation arrives either before the join's result or after it.
  const ending = api.board({ boardId: 'red' })
    .then((room: any) => room.revoked(), (error: unknown) => error)
  await checked.opened
  await second.removeMember('red', 'ann')
  removed.open()
  t.has(await ending, { statusCode: 403, code: 'REMOVED' })
})
