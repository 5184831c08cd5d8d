import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startBroker, type Program } from '../helpers/brokers.ts'
import type { Teardown } from '../helpers/server.ts'
import { untilAnswered } from '../helpers/until.ts'

const PROMETHEUS: Program = {
  name: 'prometheus',
  args: (port, folder) => [
    `--config.file=${join(folder, 'prometheus.yml')}`,
    `--storage.tsdb.path=${join(folder, 'data')}`,
    `--web.listen-address=127.0.0.1:${port}`
  ],
  ready: /Server is ready to receive web requests/,
  taken: /address already in use/
}

export interface Series {
  readonly metric: Readonly<Record<string, string>>
  readonly value: number
}

/**
 * Starts Prometheus to scrape a server, with `rules` as the content of its rules file. Returns a
 * function that polls a query until `isWanted`.
 */
export async function startPrometheus (t: Teardown, targetPort: number, rules = 'groups: []') {
  const { port } = await startBroker(t, PROMETHEUS, async (folder) => {
    await writeFile(join(folder, 'rules.yml'), rules)
    await writeFile(join(folder, 'prometheus.yml'), [
      'global: { scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 250ms }',
      'rule_files: [rules.yml]',
      'scrape_configs:',
      `  - { job_name: example, static_configs: [{ targets: ['127.0.0.1:${targetPort}'] }] }`,
      ''
    ].join('\n'))
  })
  const query = async (text: string): Promise<Series[]> => {
    const url = `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(text)}`
    const { status, error, data } = await (await fetch(url)).json() as {
      status: string
      error?: string
      data: { result: Array<{ metric: Record<string, string>, value: [number, string] }> }
    }
    if (status !== 'success') throw new Error(`${text}: ${error ?? status}`)
    return data.result.map(({ metric, value }) => ({ metric, value: Number(value[1]) }))
  }
  return (text: string, isWanted: (series: Series[]) => boolean): Promise<Series[]> =>
    untilAnswered(() => query(text), isWanted, 30_000)
}
