import { runCode } from '../../helpers/manual/run-block.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

/** Starts an app with a close hook of the manual, whose `sleep` ends only on `expire`. */
export async function startWithCloseHook (t: Teardown, hook: string, scope: object) {
  const waiting = gate()
  const deadline = gate()
  const sleep = (): Promise<void> => {
    waiting.open()
    return deadline.opened
  }
  const { app } = await startServer(t, (app) => runCode(hook, { app, sleep, ...scope }))
  t.teardown(deadline.open)
  return { app, waiting: waiting.opened, expire: deadline.open }
}
