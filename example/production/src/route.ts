import { defineWebsocketRoute, type ContractOf } from 'fastify-websock'
import { items } from './items.ts'
import { lists } from './lists.ts'
import { members } from './members.ts'

export const route = defineWebsocketRoute({
  websocketHandler: {
    async init ({ request }, ws) {
      const { sub } = await ws.authenticate(() => request.jwtVerify<{ sub: string, exp: number }>())
      return ws.ok({ user: sub })
    },
    procedures: { lists, members, items }
  }
})

export type Contract = ContractOf<typeof route>
