import type { EngineLog } from '../../../src/index.ts'
import { ForgetfulLog } from '../../helpers/pubsub/forgetful-log.ts'
import { SkippingClock, startNode } from '../../helpers/pubsub/kept-nodes.ts'
import type { Teardown } from '../../helpers/server.ts'

/** Starts a node whose log has only the required methods. Its ids count up from 2. */
export async function start (t: Teardown, log: ForgetfulLog & EngineLog = new ForgetfulLog()) {
  const clock = new SkippingClock(t)
  const node = await startNode(t, log.engine)
  return { log, node, clock, stats: () => node.app.websock.stats().kept }
}

/** Like `start`, with an `appendOnce`, so that the node buffers and retries its messages. */
export function startWithOutbox (t: Teardown): ReturnType<typeof start> {
  const log: ForgetfulLog & EngineLog = new ForgetfulLog()
  log.appendOnce = async (topic, _sender, messages) => {
    const ids: string[] = []
    for (const { payload } of messages) ids.push(await log.append(topic, payload))
    return ids.map((id) => ({ id, isNew: true }))
  }
  return start(t, log)
}
