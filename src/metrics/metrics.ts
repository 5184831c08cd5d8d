import type { FastifyInstance } from 'fastify'
import fp from 'fastify-plugin'
import { Counter, Gauge, type Histogram, type Registry } from 'prom-client'
import {
  FST_WEBSOCK_INVALID_REGISTRY,
  FST_WEBSOCK_METRIC_EXISTS,
  FST_WEBSOCK_NOT_REGISTERED
} from '../server/errors.ts'
import { ownOptions, resolveOptions, type OptionTable } from '../server/options/check.ts'
import type { WebsockStats } from '../server/telemetry/stats.ts'
import { CALL_DURATION, startCallDurations } from './call-durations.ts'
import { METRICS, POLLING_METRICS, PROCEDURE_METRICS, type Metric } from './descriptions.ts'

/** The options of `websockMetrics`. */
export interface WebsockMetricsOptions {
  /**
   * The application's prom-client registry, such as its default `register`.
   *
   * A registry of `@prometheus-io/client` or `@platformatic/prom-client` works too. fastify-metrics
   * uses the first since version 14, and version 15 prefers the second if it is installed.
   * Still install `prom-client`, and in TypeScript cast the registry `as never`.
   */
  readonly registry: Registry
  /** The prefix of all metric names: letters, digits and `_`. Default: `websocket_`. */
  readonly prefix?: string
  /**
   * Adds a histogram of call durations per procedure, with these upper bounds in seconds, in
   * ascending order. Default: no histogram.
   */
  readonly callDurationBuckets?: readonly number[] | undefined
}

const OPTIONS = {
  // Validated in `register`, because it has its own error code.
  registry: [{ expected: '', validate: () => true }],
  prefix: [{
    expected: 'letters, digits and _',
    validate: (value) => typeof value === 'string' && /^[a-zA-Z_][a-zA-Z0-9_]*$/.test(value)
  }, 'websocket_'],
  callDurationBuckets: [{
    expected: 'an array of positive numbers of seconds, in ascending order',
    validate: areBuckets
  }]
} as const satisfies OptionTable<WebsockMetricsOptions>

/**
 * A Fastify plugin that exposes `app.websock.stats()` as prom-client metrics. They are read on each
 * scrape, and removed from the registry by `app.close()`.
 *
 * prom-client's `AggregatorRegistry` sums the metrics of workers, except for a few gauges of which
 * it reports the worst value.
 *
 * Throws FST_WEBSOCK_METRIC_EXISTS, and registers nothing, if one of the names is taken.
 *
 * @example
 * import { register } from 'prom-client'
 * import { websockMetrics } from 'fastify-websock/metrics'
 *
 * await app.register(websock)
 * await app.register(websockMetrics, { registry: register })
 * app.get('/metrics', async (_request, reply) => {
 *   return reply.type(register.contentType).send(await register.metrics())
 * })
 */
export const websockMetrics = fp(register, { fastify: '5.x', name: 'fastify-websock-metrics' })

async function register (app: FastifyInstance, options: WebsockMetricsOptions): Promise<void> {
  const own = ownOptions(options, OPTIONS)
  const { registry, prefix, callDurationBuckets } =
    resolveOptions(own, OPTIONS, 'of websockMetrics')
  if (!isRegistry(registry)) throw new FST_WEBSOCK_INVALID_REGISTRY(typeof registry)
  if (!app.hasDecorator('websock')) {
    throw new FST_WEBSOCK_NOT_REGISTERED('of metrics', '(here: before the plugin `websockMetrics`)')
  }
  const stats = oncePerTurn(() => app.websock.stats())
  const created = new Map<string, Counter | Gauge | Histogram>()
  const checkFree = (metrics: ReadonlyArray<Pick<Metric, 'name'>>): void => {
    const names = metrics.map(({ name }) => prefix + name)
    const taken = names.find((name) => registry.getSingleMetric(name) !== undefined)
    if (taken !== undefined) throw new FST_WEBSOCK_METRIC_EXISTS(taken)
  }
  const add = (metrics: readonly Metric[]): void => {
    checkFree(metrics)
    for (const metric of metrics) {
      created.set(prefix + metric.name, create(metric, registry, prefix, stats))
    }
  }
  if (callDurationBuckets !== undefined) checkFree([CALL_DURATION])
  add(METRICS)
  if (callDurationBuckets !== undefined) {
    const name = prefix + CALL_DURATION.name
    created.set(name, startCallDurations(app, registry, name, callDurationBuckets))
  }
  // The routes are known only now.
  app.addHook('onReady', async () => {
    const { polling, routes } = app.websock.stats()
    const hasProcedures = Object.values(routes).some(({ procedures }) => procedures !== undefined)
    if (polling !== undefined) add(POLLING_METRICS)
    if (hasProcedures) add(PROCEDURE_METRICS)
  })
  app.addHook('onClose', async () => {
    // After a hot reload the registry may have the metrics of a newer app.
    for (const [name, metric] of created) {
      if (registry.getSingleMetric(name) === metric) registry.removeSingleMetric(name)
    }
  })
}

function create (
  { type, name, help, labels, read, aggregator }: Metric,
  registry: Registry,
  prefix: string,
  stats: () => WebsockStats
): Counter | Gauge {
  const description = {
    name: prefix + name,
    help,
    ...aggregator !== undefined && { aggregator },
    labelNames: [...labels],
    registers: [registry]
  }
  const collect = (metric: Counter | Gauge): void => {
    metric.reset()
    for (const [value, ...labelValues] of read(stats())) {
      const given = labels.map((label, i) => [label, labelValues[i] ?? ''])
      metric.inc(Object.fromEntries(given) as Record<string, string>, value)
    }
  }
  // prom-client calls `collect` with the metric as `this`.
  return type === 'counter'
    ? new Counter({ ...description, collect () { collect(this) } })
    : new Gauge({ ...description, collect () { collect(this) } })
}

/**
 * Caches the result of `build` for one turn of the event loop: all metrics of a scrape use the same
 * `stats()`.
 */
function oncePerTurn<Value> (build: () => Value): () => Value {
  let built: Value | undefined
  return () => {
    if (built === undefined) {
      built = build()
      setImmediate(() => { built = undefined })
    }
    return built
  }
}

function areBuckets (value: unknown): boolean {
  return Array.isArray(value) && value.length > 0 &&
    value.every((bound, i) => Number.isFinite(bound) && bound > (value[i - 1] ?? 0))
}

/** Duck-typed, because the registry may come from another copy of prom-client. */
function isRegistry (value: unknown): value is Registry {
  const methods = ['registerMetric', 'getSingleMetric', 'removeSingleMetric', 'metrics']
  return typeof value === 'object' && value !== null &&
    methods.every((name) => typeof (value as Record<string, unknown>)[name] === 'function')
}
