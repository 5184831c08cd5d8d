import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { MIB } from '../helpers/memory.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { startServerProcess } from '../helpers/server-process.ts'
import { gate, until } from '../helpers/until.ts'

/** The worst case of "Memory per connection" in docs/reference/options.md. */
const WORST_BYTES = 250 * MIB
const MAX_JOINS = 16_384
/** One wide character doubles the memory of the longest `since` that a call retains. */
const SINCE = '€'.padEnd(1024, 'x')

/** Of all JSON, this takes the most memory for its length. */
const nest = (depth: number): string => `${'{"34":'.repeat(depth)}0${'}'.repeat(depth)}`

void t.test('a client that fills every limit retains what the manual states', async (t) => {
  const server = await startServerProcess(
    t, 'retaining-server.js', ['--expose-gc', '--max-old-space-size=384']
  )
  const url = `ws://127.0.0.1:${server.port}/`
  const client = await connect(t, url)
  const before = await server.ask<number>('memory')
  const item = nest(50)
  const largest = `[${Array(Math.floor((MIB - 100) / (item.length + 1))).fill(item).join()}]`
  let sent = 0
  const send = (count: number, fields: string): void => {
    for (let index = 0; index < count; index++) client.send(`{"ref":${sent++},${fields}}`)
  }
  send(MAX_JOINS, `"$call":"room","kind":"join","since":"${SINCE}","input":${nest(5)}`)
  send(2, `"$call":"feed","kind":"stream","input":${largest}`)
  await until(() => client.received.length === MAX_JOINS + 1)
  // Two calls start, two fill the mailbox, and the rest is not read.
  const read = sent + 4
  send(10, `"$call":"read","input":${largest}`)
  await until(async () => await server.ask<number>('received') >= read)

  const bytes = await server.ask<number>('memory') - before
  t.ok(bytes > 0.8 * WORST_BYTES && bytes < WORST_BYTES, `${Math.round(bytes / MIB)} MiB`)
  const other = await connect(t, url)
  t.match(await other.askJson({ $call: 'ping', ref: 1 }), { result: 'pong' })
})

for (const compress of [false, true]) {
  void t.test(`a burst of large calls succeeds, with compress: ${compress}`, async (t) => {
    const stored = gate()
    const save = procedure.mutation({
      input: typed(),
      concurrent: true,
      handler: (rows) => stored.opened.then(() => rows.length)
    })
    const { peer, websock } = await start(t, { save }, { options: { compress } })
    const rows = Array.from({ length: 20_000 }, (_, id) => ({ id, name: `row ${id}`, tags: [] }))
    for (let n = 0; n < 20; n++) {
      // As the library's client sends it.
      peer.send({ $call: 'save', ref: String(1e14 + n), sequence: `a:${n}`, input: rows })
    }
    // Seven of them exceed the limit.
    await until(() => (websock.stats().routes['/']?.messagesReceived ?? 0) > 7)
    stored.open()
    t.strictSame((await peer.take(20)).map(({ result }) => result), Array(20).fill(rows.length))
  })
}
