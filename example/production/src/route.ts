import { defineWebsocketRoute, type ContractOf } from 'fastify-websock'
import { items } from './items.ts'
import { lists } from './lists.ts'
import { members } from './members.ts'

interface Claims { sub: string | number, exp: number }

export const route = defineWebsocketRoute({
  websocketHandler: {
    async init ({ request }, ws) {
      const { sub } = await ws.authenticate(() => request.jwtVerify<Claims>(), {
        renewForMs: 8 * 3_600_000
      })
      return ws.ok({ user: String(sub) })
    },
    procedures: { lists, members, items }
  }
})

export type Contract = ContractOf<typeof route>
