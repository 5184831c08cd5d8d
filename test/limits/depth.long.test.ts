import t, { type Test } from 'tap'
import { connect, type Client } from '../helpers/client.ts'
import { startServerProcess } from '../helpers/server-process.ts'

const DEFAULT_DEPTH = 256
/** Unoptimized frames are the largest. A fifth of the default stack is left for the app. */
const COLD = ['--no-opt', '--no-maglev', '--stack-size=787']

/** Whether a level is an array, counted from the outside. */
const SHAPES: Readonly<Record<string, (level: number) => boolean>> = {
  objects: () => false,
  arrays: () => true,
  both: (level) => level % 2 === 1
}

function messageOf (way: string, shape: string, depth: number): object {
  let tree: unknown = 'leaf'
  for (let level = depth - 2; level >= 0; level--) {
    tree = SHAPES[shape]?.(level) === true ? [tree] : { a: tree }
  }
  return { way, objects: '', arrays: '', both: '', [shape]: tree }
}

async function connectReady (t: Test, port: number, path: string): Promise<Client> {
  const client = await connect(t, `ws://127.0.0.1:${port}${path}`)
  await client.next()
  return client
}

/** Passes the deepest message on in every way, and returns those in which it has not arrived. */
async function findFailures (sender: Client, remote: Client, shape: string): Promise<string[]> {
  const failures: string[] = []
  const expect = (way: string, sent: any, received: any): void => {
    if (JSON.stringify(received?.[shape]) !== JSON.stringify(sent[shape])) failures.push(way)
  }
  // The call's own object is one level.
  const input = messageOf('call', shape, DEFAULT_DEPTH - 1)
  expect('call', input, (await sender.askJson<any>({ $call: 'echo', ref: 1, input })).result)

  for (const way of ['send', 'ask', 'broadcast', 'publish', 'append']) {
    const message = messageOf(way, shape, DEFAULT_DEPTH)
    const received = await sender.askJson(message)
    expect(way, message, received)
    if (way === 'ask') expect('answer', message, await sender.askJson(received))
    else if (way !== 'send') expect(`remote ${way}`, message, await remote.nextJson())
  }
  return failures
}

void t.test('a message at the default depth limit can be validated and sent again', async (t) => {
  const server = await startServerProcess(t, 'deep-messages.js', COLD)
  const otherPort = await server.ask<number>('otherPort')
  for (const schema of await server.ask<string[]>('schemas')) {
    for (const path of [`/json/${schema}`, `/codec/${schema}`]) {
      await t.test(path, async (t) => {
        const sender = await connectReady(t, server.port, path)
        const remote = await connectReady(t, otherPort, path)
        for (const shape of Object.keys(SHAPES)) {
          t.strictSame(await findFailures(sender, remote, shape), [], shape)
        }
        sender.send(messageOf('send', 'objects', DEFAULT_DEPTH + 1))
        t.equal((await sender.closed).code, 1007)
      })
    }
  }
})
