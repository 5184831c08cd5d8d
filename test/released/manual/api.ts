import { loadBuilt } from '../../helpers/built.ts'
import type { Sandbox } from './sandbox.ts'

const CARD = { id: 'c1', title: 'Tea', version: 1 }

/**
 * Serves the procedures that the client fragments only declare, and gives the sandbox a real
 * `client` and `api` for them.
 */
export async function serveApi (sandbox: Sandbox): Promise<void> {
  const { createProcedure, typed } = loadBuilt('fastify-websock')
  const procedure = createProcedure()
  const streamOf = (...messages: unknown[]): object =>
    procedure.stream({ async * handler () { yield * messages } })
  const joinWith = (result: unknown): object => procedure.join({
    message: typed(),
    async handler (_input: unknown, call: any) {
      await call.subscribe('room')
      return result
    }
  })
  const procedures = {
    search: procedure.query({ handler: () => ['Green tea'] }),
    order: procedure.mutation({
      input: typed(),
      errors: { SOLD_OUT: typed() },
      handler: ({ item }: any, call: any) =>
        item === 'tea' ? call.error('SOLD_OUT', { until: new Date(2001, 5) }) : { orderId: 1 }
    }),
    summarize: streamOf('Two', 'words'),
    exportRows: streamOf([CARD]),
    prices: streamOf(5),
    cards: { watch: joinWith([CARD]) },
    chat: {
      watch: joinWith(undefined),
      say: procedure.mutation({
        input: typed(),
        handler ({ text }: any, { server }: any) {
          server.websock.broadcast('room', { user: 'ann', text })
        }
      })
    }
  }
  await (await sandbox.createApp()).get('/', { websocketHandler: { procedures } } as never).listen()

  const client = sandbox.connect('ws://localhost/')
  sandbox.declared['client'] = client
  sandbox.declared['api'] = loadBuilt('fastify-websock/client').createApi(client)
}
