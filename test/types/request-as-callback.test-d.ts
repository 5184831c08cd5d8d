// `client.request` keeps its types when it is passed to a generic helper.
import { connect, type Client, type ClientContract } from '../../src/client/index.ts'
import { expectType } from './expect.ts'

declare function useMutation<Data, Variables> (
  options: { mutationFn: (variables: Variables) => Promise<Data> }
): { mutate: (variables: Variables) => void, data: Data }

declare function withLogging<Args extends unknown[], Result> (
  call: (...args: Args) => Result
): (...args: Args) => Result

interface Sum { event: 'sum', sum: number, ref: string }
interface Calculator {
  send: { event: 'add', a: number, b: number, ref: string }
  receive: Sum
}
const calculator = connect<Calculator>('ws://x')

const adding = useMutation({ mutationFn: calculator.request })
adding.mutate({ event: 'add', a: 1, b: 2 })
// @ts-expect-error -- `b` is missing
adding.mutate({ event: 'add', a: 1 })
expectType<Sum>()(adding.data)
expectType<Promise<Sum>>()(withLogging(calculator.request)({ event: 'add', a: 1, b: 2 }))
expectType<Promise<Sum>>()(null as unknown as ReturnType<typeof calculator.request>)

expectType<unknown>()(useMutation({ mutationFn: connect('ws://x').request }).data)

// A mock, and a function for any contract.
export const mock: Pick<Client<Calculator>, 'request'> = {
  request: async ({ a, b }) => ({ event: 'sum', sum: a + b, ref: '1' })
}

export function withCounter<C extends ClientContract> (client: Client<C>): Client<C> {
  return { ...client, request: (message, options) => client.request(message, options) }
}

export function forward<C extends ClientContract> (
  client: Client<C>, message: Parameters<Client<C>['request']>[0]
): Promise<unknown> {
  return client.request(message)
}
