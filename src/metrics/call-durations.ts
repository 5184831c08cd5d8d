import type { FastifyInstance } from 'fastify'
import { Histogram, type Registry } from 'prom-client'
import {
  channels, type RequestEndMessage, type RequestStartMessage
} from '../server/telemetry/channels.ts'

export const CALL_DURATION = {
  name: 'procedure_duration_seconds',
  help: 'Time from the start of a call to its reply',
  labels: ['route', 'procedure', 'procedure_kind']
} as const

/**
 * Times each call of an app's procedures, from when the app is ready until it closes. `stats()`
 * cannot supply this, because it times only a sample of frequent calls.
 */
export function startCallDurations (
  app: FastifyInstance, registry: Registry, name: string, buckets: readonly number[]
): Histogram {
  const { help, labels } = CALL_DURATION
  const histogram =
    new Histogram({ name, help, labelNames: labels, buckets: [...buckets], registers: [registry] })
  const timers = new WeakMap<RequestStartMessage, () => void>()

  function handleStart (message: unknown): void {
    const request = message as RequestStartMessage
    const { server, route, kind, procedureKind } = request
    // All apps of the process share the channels, and all contexts of one app its `initialConfig`.
    if (procedureKind === undefined || server.initialConfig !== app.initialConfig) return
    const labelValues = { route, procedure: kind, procedure_kind: procedureKind }
    timers.set(request, histogram.startTimer(labelValues))
  }

  function handleEnd (message: unknown): void {
    timers.get((message as RequestEndMessage).request)?.()
  }

  app.addHook('onReady', async () => {
    // A series that starts at zero lets `rate()` see the first call.
    for (const [route, { procedures = {} }] of Object.entries(app.websock.stats().routes)) {
      for (const [procedure, { kind }] of Object.entries(procedures)) {
        histogram.zero({ route, procedure, procedure_kind: kind })
      }
    }
    channels.requestStart.subscribe(handleStart)
    channels.requestEnd.subscribe(handleEnd)
  })
  app.addHook('onClose', async () => {
    channels.requestStart.unsubscribe(handleStart)
    channels.requestEnd.unsubscribe(handleEnd)
  })
  return histogram
}
