import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { installProject } from './project.ts'
import { testRules } from './rules.ts'

void t.test('the production app', { skip: skipWithout('postgres') }, async (t) => {
  await testRules(t, await installProject(t))
})
