import t from 'tap'
import { createProcedure, typed } from '../../../src/index.ts'
import { connect } from '../../../src/testing/index.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { startServer } from '../../helpers/server.ts'

const procedure = createProcedure()
let noteCount = 0

const procedures = {
  notes: {
    add: procedure.mutation({
      input: typed<{ text: string }>(),
      errors: { FULL: typed<{ limit: number }>() },
      handler ({ text }, call) {
        if (noteCount++ > 0) throw call.error('FULL', { limit: 1 }, { statusCode: 409 })
        return { text, at: new Date('2030-01-01') }
      }
    }),
    watch: procedure.join({
      message: typed<string>(),
      async handler (_input, call) {
        await call.subscribe('room')
        call.send('for this join')
        call.server.websock.broadcast('room', 'for the room')
        call.end()
        return []
      }
    })
  },
  count: procedure.stream({
    input: typed<number>(),
    async * handler (to) {
      for (let n = 1; n <= to; n++) yield n
    }
  }),
  year: procedure.query({ input: typed<[Date]>(), handler: ([date]) => date.getUTCFullYear() })
}

void t.test("the server sends the frames of the wire protocol's examples", async (t) => {
  const { app } = await startServer(t, (app) => app.get('/', { websocketHandler: { procedures } }))
  const client = await connect(app, '/', { codec: 'raw', timeoutMs: 20_000 })
  const [, section = ''] = readPage('docs/reference/wire-protocol.md').split('\n## Procedures\n')
  const lines = section.split('\n## ')[0]?.match(/^[→←] .*/gm) ?? []
  t.ok(lines.length >= 15, `${lines.length} frames are found`)
  for (const line of lines) {
    const frame = line.slice(2)
    if (line.startsWith('→')) client.sendRaw(frame)
    else t.equal(withoutTopics(String(await client.next())), frame)
  }
})

/** The page abbreviates the opaque names of topics. */
function withoutTopics (frame: string): string {
  return frame.replace(/("topics":\[|"\$topic":)"[^"]+"/, '$1"…"')
}
