import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { testFaults } from './faults.ts'
import { checkProject, installProject } from './project.ts'
import { testRules } from './rules.ts'
import { switchToRedis } from './variants.ts'

const skip = skipWithout('postgres') || skipWithout('redis-server')

void t.test('the production app with Redis', { skip }, async (t) => {
  const installed = await installProject(t)
  const project = { ...installed, redis: await switchToRedis(t, installed) }
  await checkProject(t, project)
  await t.test('keeps its rules', (t) => testRules(t, project))
  await t.test('survives faults', (t) => testFaults(t, project))
})
