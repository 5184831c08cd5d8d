import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import tap from 'tap'
import type { Teardown } from './server.ts'

/** Tests suspend, reload and stop these programs with Unix signals. */
const BROKERS = ['redis-server', 'nats-server', 'postgres', 'pgbouncer']

export function findProgram (name: string): string | undefined {
  const file = process.platform === 'win32' ? `${name}.exe` : name
  return (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, file))
    .find((path) => {
      try {
        accessSync(path, constants.X_OK)
        return true
      } catch {
        return false
      }
    })
}

/**
 * Returns a reason to skip a test if the program is missing. With CI=true the test fails instead.
 */
export function skipWithout (name: string): string | false {
  const skip = BROKERS.includes(name) && skipOnWindows(`Controlling ${name} with signals`)
  if (skip !== false) return skip
  return findProgram(name) !== undefined || process.env['CI'] === 'true'
    ? false
    : `${name} is not on the PATH`
}

/** Returns a reason to skip a test on Windows, which lacks the named feature. Otherwise false. */
export function skipOnWindows (feature: string): string | false {
  return process.platform === 'win32' && `${feature} is not available on Windows`
}

let browser: Promise<Browser> | undefined

/** Opens a page in a fresh browser context. `problems` collects the errors it throws or logs. */
export async function openPage (
  t: Teardown,
  url: string,
  options: BrowserContextOptions = {}
): Promise<{ page: Page, problems: string[] }> {
  const context = await (await (browser ??= startBrowser())).newContext(options)
  t.teardown(() => context.close())
  context.setDefaultTimeout(60_000)
  const page = await context.newPage()
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(error.message))
  page.on('console', (message) => { if (message.type() === 'error') problems.push(message.text()) })
  await page.goto(url)
  return { page, problems }
}

async function startBrowser (): Promise<Browser> {
  // The full browser builds a window for each context, which costs more than most pages do.
  const executablePath = findProgram('chromium-headless-shell') ?? findProgram('chromium')
  if (executablePath === undefined) throw new Error('chromium is not on the PATH')
  // Loaded here: many tests import this file only for `skipWithout`.
  const { chromium } = await import('playwright-core')
  const started = await chromium.launch({
    executablePath,
    headless: true,
    args: [
      '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run',
      '--disable-background-networking', '--disable-component-update', '--disable-sync'
    ]
  })
  tap.teardown(() => started.close())
  return started
}
