import t from 'tap'
import { skipOnWindows, skipWithout } from '../../helpers/browser.ts'
import {
  createProject, eventually, openScoreboard, skipWithoutPython, startNode, startTablet
} from './plain-clients.ts'

const skip = skipOnWindows('Installing with symlinks') || skipWithoutPython() ||
  skipWithout('chromium')

void t.test('the page shows what the tablet sends', { skip }, async (t) => {
  const project = createProject(t)
  const { port } = await startNode(t, project)
  const page = await openScoreboard(t, port)
  await eventually(async () => await page.readStatus() === 'Live')
  const tablet = startTablet(t, project, port)
  tablet.stdin.end('2\n3\n')

  t.equal(await tablet.exited, 0)
  t.equal(tablet.log, '')
  await eventually(async () => await page.readTotal() === 5)
  t.strictSame(page.errors, [])
})
