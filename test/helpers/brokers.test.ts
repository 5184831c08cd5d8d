import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { findFreePort } from './brokers.ts'

// Among this many random ports of the range, about nine would be duplicates.
const COUNT = 600

async function findPortsInAnotherProcess (): Promise<number[]> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--eval', `
      import { findFreePort } from './brokers.ts'
      Promise.all(Array.from({ length: ${COUNT} }, findFreePort))
        .then((ports) => console.log(JSON.stringify(ports)))
    `
  ], { cwd: import.meta.dirname })
  return JSON.parse(stdout)
}

void t.test('a port is given out once, even while nothing listens on it', async (t) => {
  const ours = new Set<number>()
  for (let i = 0; i < COUNT; i++) ours.add(await findFreePort())
  t.equal(ours.size, COUNT, 'in this process')

  const theirs = await findPortsInAnotherProcess()
  t.equal(theirs.length, COUNT)
  t.strictSame(theirs.filter((port) => ours.has(port)), [], 'in another process')
})
