import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { testFaults } from './faults.ts'
import { checkProject, installProject } from './project.ts'
import { testRules } from './rules.ts'
import { switchToJose, switchToTypeBox } from './variants.ts'

const skip = skipWithout('postgres')

void t.test('the production app with TypeBox and jose', { skip }, async (t) => {
  const project = await installProject(t)
  await switchToJose(project)
  await switchToTypeBox(project)
  await checkProject(t, project)
  await t.test('keeps its rules', (t) => testRules(t, project))
  await t.test('survives faults', (t) => testFaults(t, project))
})
