import t from 'tap'
import { WebSocket } from 'ws'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { connect, createApi, joinRoom } from '../../../src/client/index.ts'
import {
  createProcedure, withTypeProvider, type ContractOf, type Websock
} from '../../../src/index.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const procedure = createProcedure<{ State: string, TypeProvider: TypeBoxTypeProvider }>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()
const Members = Type.Array(Type.String())

function membersOf (websock: Websock, room: string): string[] {
  return [...new Set(websock.presence(room).map(({ key }) => key))].sort()
}

/** The documented pattern: the reply has the member list, and `handlePresence` updates it. */
const procedures = {
  open: procedure.join({
    input: Type.String(),
    output: Members,
    message: Members,
    async handler (room, call) {
      const { websock } = call.server
      await call.subscribe(room, { handlePresence: () => call.send(membersOf(websock, room)) })
      call.track(room, call.state)
      return membersOf(websock, room)
    }
  })
}

const route = defineWebsocketRoute({
  schema: { params: Type.Object({ user: Type.String() }) },
  websocketHandler: { init: ({ params }, ws) => ws.ok(params.user), procedures }
})

async function startRooms (t: Teardown) {
  const server = await startServer(t, (app) => app.get('/:user', route))
  /** Connects a user, and returns a function that mounts a component for a room. */
  return (user: string) => {
    const client = connect<ContractOf<typeof route>>(server.url(`/${user}`), { WebSocket })
    t.teardown(() => client.close())
    const api = createApi(client)
    return (room: string) => {
      const lists: string[] = []
      const { leave } = joinRoom(api.open, room, {
        onJoin: ({ result }) => lists.push(result.join()),
        onMessage: (members) => lists.push(members.join())
      })
      return { lists, leave, shows: (list: string) => until(() => lists.at(-1) === list, list) }
    }
  }
}

void t.test('each join sees the members of its own room only', async (t) => {
  const connectAs = await startRooms(t)
  const [ann, bob] = [connectAs('ann'), connectAs('bob')]
  const [annInA, annInB] = [ann('a'), ann('b')]
  await annInB.shows('ann')
  const bobInA = bob('a')
  await annInA.shows('ann,bob')
  bobInA.leave()
  await annInA.shows('ann')
  t.strictSame([...new Set(annInB.lists)], ['ann'])
})

void t.test('a second component of the same room gets the list from its reply', async (t) => {
  const connectAs = await startRooms(t)
  const ann = connectAs('ann')
  connectAs('bob')('a')
  await ann('a').shows('ann,bob')
  const second = ann('a')
  await until(() => second.lists.length > 0)
  t.equal(second.lists[0], 'ann,bob')
})
