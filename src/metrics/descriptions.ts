import type { ProcedureStats, RouteStats, WebsockStats } from '../server/telemetry/stats.ts'

type Sample = readonly [value: number, ...labels: string[]]

/** The definition of one metric. Each sample is a value followed by its label values. */
export interface Metric {
  readonly type: 'counter' | 'gauge'
  /** The name without the prefix. */
  readonly name: string
  readonly help: string
  readonly labels: readonly string[]
  readonly read: (stats: WebsockStats) => Sample[]
  /** How prom-client aggregates the workers of a cluster. Undefined means their sum. */
  readonly aggregator: 'min' | 'max' | undefined
}

type Counts = Readonly<Record<string, number>>

/*
 * Every metric, named by the conventions of Prometheus: `_total` for counters, base units. Label
 * values are bounded: declared routes, close codes, error codes, names of callbacks, and the paths
 * of procedures.
 * test/docs/reference.test.ts checks that the documentation lists each of them.
 */
export const METRICS: readonly Metric[] = [
  routeMetric('connections', 'Connections by state: opening, open, closing',
    ({ connections }) => connections, 'state'),
  routeMetric('connections_accepted_total', 'Upgrades accepted with a 101 response',
    ({ accepted }) => accepted),
  metric('connections_closed_total',
    'Closed connections, by reason type and close code',
    ['route', 'type', 'code'],
    ({ routes }) => entriesOf(routes).flatMap(([route, { closed }]) =>
      entriesOf(closed).flatMap(([type, codes]) => samplesOf(codes ?? {}, route, type)))),
  routeMetric('connections_closed_seconds_total',
    'Total duration of closed connections', ({ closedMs }) => closedMs / 1000),
  metric('upgrades_refused_total',
    'Rejected upgrades, by error code or HTTP status',
    ['route', 'reason'],
    ({ routes, upgradesRefused }) => [
      ...entriesOf(routes).flatMap(([route, { refused }]) => samplesOf(refused, route)),
      ...samplesOf(upgradesRefused, '')
    ]),
  metric('upgrades_pending', 'Upgrades in progress', [],
    ({ upgradesPending }) => [[upgradesPending]]),
  routeMetric('messages_received_total', 'Complete data messages received',
    ({ messagesReceived }) => messagesReceived),
  routeMetric('messages_sent_total', 'Messages written to the socket',
    ({ messagesSent }) => messagesSent),
  routeMetric('received_bytes_total', 'Bytes read from sockets after the upgrade',
    ({ bytesReceived }) => bytesReceived),
  routeMetric('sent_bytes_total', 'Bytes written to sockets after the upgrade',
    ({ bytesSent }) => bytesSent),
  routeMetric('messages_refused_total', 'Invalid messages, by kind: opcode, undecodable, mismatch',
    ({ messagesRefused }) => messagesRefused, 'kind'),
  routeMetric('messages_dropped_total', 'Messages dropped for slow peers',
    ({ messagesDropped }) => messagesDropped),
  routeMetric('infos_dropped_total', 'Infos dropped because the mailbox was full',
    ({ infosDropped }) => infosDropped),
  routeMetric('timeouts_total', 'Timeouts: dead, idle, callback, close',
    ({ timeouts }) => timeouts, 'kind'),
  routeMetric('reads_paused_total', 'How often reading of a socket was paused',
    ({ readingPaused }) => readingPaused),
  routeMetric('slow_peers_total', 'How often a peer exceeded maxBufferedBytes',
    ({ slowPeers }) => slowPeers),
  routeMetric('login_renewals_total',
    'Renewals of logins, by result: renewed, changed, rejected, failed, unanswered',
    ({ renewals = {} }) => renewals, 'result'),
  metric('readers_held', 'Connections whose reading is paused', [],
    ({ heldReaders }) => [[heldReaders.count]]),
  metric('peers_slow', 'Connections whose peer is slow', [],
    ({ slowPeers }) => [[slowPeers.count]]),
  metric('mailboxes_long', 'Mailboxes that reached 16 items and are not yet empty', [],
    ({ longMailboxes }) => [[longMailboxes.count]]),
  metric('mailbox_letters_max', 'Items in the longest mailbox, or 0 if none is long', [],
    ({ longMailboxes }) => [[longMailboxes.first[0]?.letters ?? 0]], 'max'),
  metric('reserve_bytes', 'Memory in use of the shared reserves: bursts, backlogs', ['reserve'],
    ({ reserveBytes }) => samplesOf(reserveBytes)),
  callbackMetric('callbacks_total', 'Callback calls', ({ calls }) => calls),
  callbackMetric('callback_seconds_total', 'Time spent in callbacks', ({ ms }) => ms / 1000),
  callbackMetric('callback_failures_total', 'Callback failures', ({ failures }) => failures),
  metric('requests_total', 'Finished calls, by procedure (kind) and status of the reply',
    ['route', 'kind', 'status'],
    ({ routes }) => entriesOf(routes).flatMap(([route, { requests = {} }]) =>
      entriesOf(requests).flatMap(([kind, statuses]) => samplesOf(statuses, route, kind)))),
  joinMetric('joins', 'Active joins', ({ active }) => active),
  joinMetric('joins_ended_total', 'Ended joins, by reason: left, completed, revoked, closed',
    ({ ended }) => ended, 'reason'),
  metric('topics', 'Topics with subscribers', [], ({ topics }) => [[topics]]),
  metric('subscriptions', 'Subscriptions to topics', [],
    ({ subscriptions }) => [[subscriptions]]),
  metric('kept_followers', 'Kept topics that connections follow', [],
    ({ kept }) => [[kept.followers]]),
  metric('kept_returns_total',
    'Reconnects whose missed messages were all replayed (recovered) or had expired (missed)',
    ['result'],
    ({ kept: { recovered, missed } }) => samplesOf({ recovered, missed })),
  metric('kept_unconfirmed_total', 'Messages that the broker did not confirm', [],
    ({ kept }) => [[kept.unconfirmed]]),
  metric('kept_held', 'Messages buffered for the broker', [], ({ kept }) => [[kept.held]]),
  metric('kept_lost_total', 'Buffered messages that were discarded', [],
    ({ kept }) => [[kept.lost]]),
  metric('kept_messages', 'Messages in the history cache of this process', [],
    ({ kept }) => [[kept.messages]]),
  metric('kept_bytes', 'Memory of the history cache of this process', [],
    ({ kept }) => [[kept.bytes]]),
  metric('presence_entries',
    'Presence entries of this node (here) and of other nodes (elsewhere)',
    ['origin'],
    ({ presence: { here, elsewhere } }) => samplesOf({ here, elsewhere })),
  metric('presence_nodes_incomplete', 'Nodes whose presence entries exceed the limit of this node',
    [], ({ presence }) => [[presence.incompleteNodes ?? 0]], 'max'),
  engineMetric('engine_connected', 'The broker is connected',
    ({ connected }) => +connected, 'min'),
  engineMetric('engine_ready',
    'The broker is connected, accepts publications, and has all subscriptions',
    ({ ready }) => +ready, 'min'),
  engineMetric('engine_topics_missing', 'Topics that are not subscribed at the broker',
    ({ topicsMissing }) => topicsMissing),
  engineMetric('engine_outages_total', 'Broker outages', ({ outages }) => outages),
  engineMetric('engine_gaps_total', 'How often subscribers were notified of a gap',
    ({ gaps }) => gaps),
  engineMetric('engine_publications_lost_total', 'Publications that did not reach the broker',
    ({ lostPublications }) => lostPublications),
  engineMetric('engine_suspected_crashes_total', 'How often another node fell silent',
    ({ suspectedCrashes }) => suspectedCrashes),
  metric('engine_backlog', 'Messages of committed transactions that are not in the history yet',
    ['engine'],
    ({ engine }) => engine?.backlog === undefined ? [] : [[engine.backlog, engine.name]], 'max')
]

/** The metrics that exist only if a route has `longPolling`. */
export const POLLING_METRICS: readonly Metric[] = [
  routeMetric('transport_connections', 'Connections by transport: websocket, polling',
    ({ transports }) => transports ?? {}, 'transport'),
  metric('polling_responses_total', 'Responses to long polling requests, by HTTP status',
    ['status'], ({ polling }) => samplesOf(polling?.responses ?? {})),
  metric('polling_relayed_total', 'Long polling requests that were forwarded to another node', [],
    ({ polling }) => [[polling?.relayed ?? 0]])
]

/** Registered only if a route has procedures, because another app may be using these names. */
export const PROCEDURE_METRICS: readonly Metric[] = [
  procedureMetric('procedure_calls_total', 'Started calls of procedures', ({ calls }) => calls),
  procedureMetric('procedure_calls_active', 'Calls without a reply so far, such as open streams',
    ({ active }) => active),
  procedureMetric('procedure_seconds_total', 'Time from the start of calls to their replies',
    ({ ms }) => ms / 1000),
  procedureMetric('procedure_failures_total', 'Server errors in procedures and their cleanups',
    ({ failures }) => failures)
]

function metric (
  name: string,
  help: string,
  labels: Metric['labels'],
  read: Metric['read'],
  aggregator?: Metric['aggregator']
): Metric {
  const type = name.endsWith('_total') ? 'counter' : 'gauge'
  return { type, name, help, labels, read, aggregator }
}

/** A metric with one value for each route, or for each route and value of a second label. */
function routeMetric (
  name: string,
  help: string,
  read: (route: RouteStats) => number | Counts,
  label?: string
): Metric {
  return metric(name, help, label === undefined ? ['route'] : ['route', label], ({ routes }) =>
    entriesOf(routes).flatMap(([route, stats]) => samplesOf(read(stats), route)))
}

function callbackMetric (
  name: string,
  help: string,
  read: (callback: NonNullable<RouteStats['callbacks']['init']>) => number
): Metric {
  return routeMetric(name, help, ({ callbacks }) =>
    Object.fromEntries(entriesOf(callbacks).flatMap(([callback, stats]) =>
      stats === undefined ? [] : [[callback, read(stats)]])), 'callback')
}

/** A metric for each route and kind of join, and for each value of an optional third label. */
function joinMetric (
  name: string,
  help: string,
  read: (join: NonNullable<RouteStats['joins']>[string]) => number | Counts,
  ...labels: string[]
): Metric {
  return metric(name, help, ['route', 'kind', ...labels], ({ routes }) =>
    entriesOf(routes).flatMap(([route, { joins = {} }]) =>
      entriesOf(joins).flatMap(([kind, stats]) => samplesOf(read(stats), route, kind))))
}

function procedureMetric (
  name: string,
  help: string,
  read: (procedure: ProcedureStats) => number
): Metric {
  return metric(name, help, ['route', 'procedure', 'procedure_kind'], ({ routes }) =>
    entriesOf(routes).flatMap(([route, { procedures = {} }]) =>
      entriesOf(procedures).flatMap(([path, stats]) =>
        samplesOf(read(stats), route, path, stats.kind))))
}

/**
 * A metric of the engine. It has a label because prom-client would report 0 for a metric without
 * labels, even if there is no engine.
 */
function engineMetric (
  name: string,
  help: string,
  read: (engine: NonNullable<WebsockStats['engine']>) => number,
  aggregator?: 'min'
): Metric {
  return metric(name, help, ['engine'], ({ engine }) =>
    engine === undefined ? [] : [[read(engine), engine.name]], aggregator)
}

/** Returns one sample for a number, or one per key, as an extra label, for a record. */
function samplesOf (found: number | Counts, ...labels: string[]): Sample[] {
  return typeof found === 'number'
    ? [[found, ...labels]]
    : entriesOf(found).map(([key, count]) => [count, ...labels, key])
}

function entriesOf<Value> (record: Readonly<Record<string, Value>>): Array<[string, Value]> {
  return Object.entries(record)
}
