// Evaluates the unchanged rules in simulated time. alerts.campaign.test.ts uses a real node.
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createFolder } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { readPage } from '../helpers/manual/pages.ts'

const RULES = join(import.meta.dirname, '../../example/recipes/alerts.yml')
const skip = skipWithout('promtool')

interface Scenario {
  readonly title: string
  /** A sample each minute, in promtool's notation: `0+2x3` is `0 2 4 6`, and `_` is no sample. */
  readonly series: Readonly<Record<string, string>>
  /** The only alert that fires, and for how many minutes. Default: none fires. */
  readonly fires?: readonly [alert: string, minutes: number]
}

const calls = (status: number): string => `websocket_requests_total{kind="a",status="${status}"}`
const STREAM_CALLS = 'websocket_procedure_calls_total{procedure="a",procedure_kind="stream"}'
const STREAM = { [STREAM_CALLS]: '1x20' }
const COUNTERS = {
  WebsocketPublicationsLost: 'websocket_engine_publications_lost_total',
  WebsocketHistoryUnconfirmed: 'websocket_kept_unconfirmed_total',
  WebsocketHistoryLost: 'websocket_kept_lost_total'
}

const SCENARIOS: readonly Scenario[] = [
  { title: 'a short reconnect fires nothing', series: { websocket_engine_connected: '1 0 1x18' } },
  {
    title: 'an outage fires from its second minute until it ends',
    series: { websocket_engine_connected: '1 0 0 0 1x16' },
    fires: ['WebsocketBrokerDisconnected', 2]
  },
  ...Object.entries(COUNTERS).flatMap(([alert, counter]): Scenario[] => [
    {
      title: `${alert} fires for an increment on a node that has run for a while`,
      series: { [counter]: '0x17 1x2' },
      fires: [alert, 3]
    },
    {
      title: `${alert} fires for a count in the first scrape, and not after failed scrapes`,
      series: { [counter]: '_ 1x7 stale _ 1x9' },
      fires: [alert, 5]
    },
    {
      title: `${alert} fires for a count in the first scrape after a long downtime`,
      series: { [counter]: '0x2 stale _x7 1x9' },
      fires: [alert, 5]
    },
    {
      title: `${alert} keeps firing when the new process that has counted it dies`,
      series: { [counter]: '_ 1 stale' },
      fires: [alert, 5]
    },
    {
      title: `${alert} does not fire again after a restart`,
      series: { [counter]: '_ 1x9 stale 0x8' },
      fires: [alert, 5]
    }
  ]),
  {
    title: 'errors that are all in the first sample of their series fire',
    series: { [calls(200)]: '0+10x20', [calls(500)]: '_x10 20x10' },
    fires: ['WebsocketCallsFailing', 3]
  },
  {
    title: 'timeouts keep firing on a route where no call has succeeded',
    series: { [calls(499)]: '10+10x20' },
    fires: ['WebsocketCallsFailing', 19]
  },
  {
    title: 'a failed scrape does not resolve the alert on a node with many earlier calls',
    series: { [calls(200)]: '9000x9 stale 9000x9', [calls(500)]: '0+10x9 stale 110+10x9' },
    fires: ['WebsocketCallsFailing', 14]
  },
  {
    title: 'failing streams fire',
    series: { ...STREAM, [calls(503)]: '10+10x20' },
    fires: ['WebsocketCallsFailing', 19]
  },
  { title: 'cancelled streams fire nothing', series: { ...STREAM, [calls(499)]: '10+10x20' } },
  { title: 'client errors fire nothing', series: { [calls(403)]: '10+10x20' } },
  { title: 'a few errors on a quiet route fire nothing', series: { [calls(500)]: '_x10 4x10' } },
  {
    title: 'a small share of errors fires nothing',
    series: { [calls(200)]: '0+91x20', [calls(500)]: '0+9x20' }
  },
  {
    title: 'the cancelled streams of a restarted process fire nothing',
    series: { ...STREAM, [calls(200)]: '0x20', [calls(499)]: '10+10x9 stale' }
  },
  {
    title: 'the cancelled streams of a node that is gone fire nothing',
    series: { [STREAM_CALLS]: '10+10x9 stale', [calls(499)]: '10+10x9 stale' }
  },
  {
    title: 'a small share of errors fires nothing after the restart of a new process',
    series: { [calls(200)]: '0+960x1 0x18', [calls(500)]: '1+40x1 stale' }
  },
  {
    title: 'a small share of errors fires nothing while the old process leaves the window',
    series: { [calls(200)]: '0+910x9 0x10', [calls(500)]: '0+90x9 stale' }
  },
  {
    title: 'errors in the first sample of their series fire although the old process had it too',
    series: { [calls(200)]: '0+10x2 0+10x17', [calls(500)]: '1x2 stale _x7 20x9' },
    fires: ['WebsocketCallsFailing', 3]
  }
]

for (const { title, series, fires } of SCENARIOS) {
  void t.test(title, { skip }, async (t) => {
    const expected = fires && [{ labels: `{alertname="${fires[0]}"}`, value: fires[1] }]
    const path = join(createFolder(t), 'test.yml')
    writeFileSync(path, JSON.stringify({
      rule_files: [RULES],
      tests: [{
        interval: '1m',
        input_series: Object.entries(series).map(([series, values]) => ({ series, values })),
        promql_expr_test: [{
          expr: 'sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))',
          eval_time: '20m',
          exp_samples: expected ?? []
        }]
      }]
    }))
    const { status, stderr } = spawnSync('promtool', ['test', 'rules', path], { encoding: 'utf8' })
    t.equal(status, 0, 'promtool passes', { stderr })
  })
}

void t.test('the manual lists every alert', async (t) => {
  const listed = readPage('docs/deployment/observability.md').match(/(?<=^\| `)Websocket\w+/gm)
  t.equal(listed?.length, 5)
  t.strictSame(listed, readFileSync(RULES, 'utf8').match(/(?<=alert: )\w+/g))
})
