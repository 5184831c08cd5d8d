import { typed } from '../../../src/index.ts'
import { lines } from './rooms.ts'
import { procedure } from './server.ts'

/** `owner` is `call` or `call.ws`. */
function append (owner: any, text: string, ref: string): Promise<string> {
  return owner.append(lines('a'), { text }, { id: [ref] })
}

function mutation (handler: (text: string, call: any) => unknown, concurrent = false): object {
  return procedure.mutation({ input: typed(), concurrent, handler })
}

/** Mutations that append their input to room `a`, in each way that must not acknowledge early. */
export const APPENDERS: Readonly<Record<string, object>> = {
  awaiting: mutation(async (text, call) => { await append(call, text, call.ref) }),
  catching: mutation(async (text, call) => { await append(call, text, call.ref).catch(() => {}) }),
  hasty: mutation((text, call) => { void append(call, text, call.ref) }),
  awaitingWs: mutation(async (text, { ws, ref }) => { await append(ws, text, ref) }),
  hastyWs: mutation((text, { ws, ref }) => { void append(ws, text, ref) }),
  concurrent: mutation(async (text, call) => { await append(call, text, call.ref) }, true),
  hastyConcurrent: mutation(async (text, call) => {
    await Promise.resolve()
    void append(call, text, call.ref)
  }, true)
}
