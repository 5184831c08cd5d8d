// The proxy process. It serves all proxies of one test file, and exits with that file's process.
import { Forwarder } from './forwarder.ts'
import type { Command } from './remote.ts'

const forwarders = new Map<number | undefined, Forwarder>()

// An error ends this process, and the waiting call then fails.
process.on('message', async (command: Command) => {
  process.send?.({ result: await execute(command) })
})
process.on('disconnect', () => process.exit())

async function execute ({ port, faults, method, args }: Command): Promise<unknown> {
  if (method === 'listen') {
    const forwarder = new Forwarder(faults)
    const newPort = await forwarder.listen()
    forwarders.set(newPort, forwarder)
    return newPort
  }
  const forwarder = forwarders.get(port)
  if (forwarder === undefined) throw new Error(`no proxy listens on port ${port}`)
  forwarder.faults = faults
  return method === 'update' ? undefined : Reflect.apply(forwarder[method], forwarder, args)
}
