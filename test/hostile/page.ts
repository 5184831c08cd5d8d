import type { Report } from './attack.ts'
import type { ServerKind } from './server.ts'
import { GROUPS } from './suite.ts'

/** One table column per server. The first is this library. */
const SERVERS: ReadonlyArray<readonly [kind: ServerKind, title: string]> = [
  ['ours', 'fastify-websock'],
  ['ws', 'bare ws'],
  ['fastify-websocket', '@fastify/websocket']
]

const INTRO = [
  '# Hostile peers',
  '',
  'How each server responds to invalid and abusive input.',
  '`npm run --silent test:hostile -- --markdown` prints this page.',
  '',
  `Each server echoes each message, on Node.js ${process.versions.node}, in a process of its own ` +
  'and with its defaults.',
  'A `✗` marks a result that this library does not allow, which may be right for a server that ' +
  'promises something else.',
  'Some cases set time limits such as `closeTimeoutMs` to half a second, which the other two ' +
  'servers do not have.',
  '"TCP stays open" means that the socket outlasts the timeouts of this library.',
  '',
  'Memory is sampled every 50 ms, after a garbage collection if it is above 32 MiB.',
  'The servers run with `--max-semi-space-size=2` and `MALLOC_ARENA_MAX=1`, so that RSS shows ' +
  'retained memory rather than uncollected garbage; without them, this library reached 83 MiB.',
  ''
]

/** Builds the page that compares the servers. */
export async function buildPage (attack: (kind: ServerKind) => Promise<Report>): Promise<string> {
  const reports: Report[] = []
  for (const [kind] of SERVERS) reports.push(await attack(kind))
  const find = ({ results }: Report, name: string) => results.find((one) => one.name === name)
  const figures: ReadonlyArray<readonly [string, (report: Report) => string]> = [
    ...GROUPS.map(([title, cases]) => [`${title}: expected results`, (report: Report) => {
      const right = cases.filter(({ name }) => find(report, name)?.wrong === undefined)
      return `${right.length} of ${cases.length}`
    }] as const),
    [
      'echoes to a normal client during the tests',
      ({ bystander }) => `${bystander.echoed} of ${bystander.sent}`
    ],
    ['largest growth of memory: RSS', ({ server }) => mib(server?.rss)],
    ['… outside of the heap', ({ server }) => mib(server?.external)],
    ['sockets left at the end', ({ server }) => String(server?.sockets)]
  ]
  const tables = GROUPS.map(([title, cases]) => `\n## ${title}\n\n` + table(
    ['what is sent', ...SERVERS.map(([, title]) => title), 'why'],
    cases.map(({ name, why }) => [name, ...reports.map((report) => {
      const { received = '', wrong } = find(report, name) ?? {}
      return `${wrong === undefined ? '' : '✗ '}${received}`
    }), why])
  ))
  const summary = table(
    ['', ...SERVERS.map(([, title]) => title)],
    figures.map(([name, figure]) => [name, ...reports.map(figure)])
  )
  return [...INTRO, summary, ...tables].join('\n')
}

function table (head: readonly string[], rows: ReadonlyArray<readonly string[]>): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((text) => text.replaceAll('|', '\\|').replaceAll('<', '&lt;')).join(' | ')} |`
      .replace('|  |', '| |')
  return [line(head), line(head.map(() => '---')), ...rows.map(line)].join('\n')
}

function mib (bytes = NaN): string {
  return `${Math.round(bytes / 1024 / 1024)} MiB`
}
