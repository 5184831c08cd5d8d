import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { testFaults } from './faults.ts'
import { installProject } from './project.ts'

void t.test('the production app', { skip: skipWithout('postgres') }, async (t) => {
  await testFaults(t, await installProject(t))
})
