import { once } from 'node:events'
import type { Test } from 'tap'
import { createProcedure, topic, typed } from '../../src/index.ts'
import { serve } from '../helpers/client/react.ts'

const procedure = createProcedure()
export const HISTORY = topic<{ Message: { text: string } }>('history', {
  keep: { messages: 10, ms: 60_000 }
})

/** Returns procedures that write to `events` when they start and end. */
export function buildProcedures () {
  const events: string[] = []
  const control = { failures: 0 }

  const procedures = {
    room: procedure.join({
      input: typed<{ id: string, at?: Date }>(),
      message: typed<string>(),
      async handler ({ id }, call) {
        if (control.failures-- > 0) throw new Error('the database is unavailable')
        events.push(`join ${id}`)
        call.defer(() => events.push(`leave ${id}`))
        await call.subscribe(id)
        return [`${id} ${events.filter((event) => event === `join ${id}`).length}`]
      }
    }),
    history: procedure.join({
      message: typed<{ text: string }>(),
      async handler (_input, call) {
        await call.follow(HISTORY)
        return ['snapshot']
      }
    }),
    /** Yields its words. With `hang` it then waits until it is cancelled. */
    words: procedure.stream({
      input: typed<{ words: string[], hang?: boolean }>(),
      async * handler ({ words, hang }, { defer, signal }) {
        events.push(`start ${words.join('')}`)
        defer(() => events.push(`${signal.aborted ? 'cancel' : 'end'} ${words.join('')}`))
        yield * words
        if (hang && !signal.aborted) await once(signal, 'abort')
      }
    }),
    /** Its reply shows that the server has received all that was sent before. */
    flush: procedure.mutation({ handler () {} })
  }
  return { procedures, events, control }
}

export function append (all: string[], item: string): string[] {
  return [...all, item]
}

/** Describes what a hook has returned, such as `live a 1+hello` or `joining 500`. */
export function describe (state: { status: string, value: unknown, error: unknown }): string {
  const { statusCode, code, message } = Object(state.error)
  const value = Array.isArray(state.value) ? state.value.join('+') : state.value
  return [state.status, value, statusCode ?? code ?? message].filter(Boolean).join(' ')
}

/** Serves those procedures, and connects a client. */
export async function serveProcedures (t: Test) {
  const { procedures, ...recorded } = buildProcedures()
  return { ...recorded, ...await serve(t, procedures) }
}
