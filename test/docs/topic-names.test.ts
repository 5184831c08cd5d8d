import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PACKED_PAGES, readPage, RECIPES, ROOT } from '../helpers/manual/pages.ts'
import { inboxOf } from './published-code.ts'

// Readers copy several examples into one app, where all routes share the names of topics.

/** A literal name in a call that accepts a topic, and the start of a `keep` option after it. */
const TOPIC = new RegExp(
  '(?:\\btopic(?:<.*>)?|\\.(?:subscribe|broadcast|publish|track|revoke|revokeOn))' +
  '\\([\'`](?<name>[^\'`]+)[\'`](?<keep>, \\{\\s+keep)?',
  'g'
)

/** A name with an id, which is assigned to a variable or returned by a function. */
const BUILT_NAME = /(?:=|=>|return) `(?<name>[a-z ]+ \$\{[^`]+)`/g

const SHARED = {
  // These have the same messages.
  'access *': ['docs/guides/authentication.md', 'docs/reference/server-api.md'],
  'inbox *': ['docs/guides/broadcasting.md', 'example/recipes/workers.md'],
  // The first page edits the file that the second shows.
  'list *, with history': ['docs/getting-started/tutorial.md', 'docs/guides/live-data.md'],
  // One logout revokes both.
  'login *': ['docs/reference/server-api.md', 'example/recipes/login.md'],
  // These share only their presence.
  'online *': ['docs/guides/presence.md', 'docs/reference/procedures.md'],
  // These are alternatives, as their README says. A new name would lose the stored history.
  'room *, with history': ['example/recipes/away.ts', 'example/recipes/message-history.ts']
}

void t.test('examples share no topic by accident', async (t) => {
  const recipes = readdirSync(join(ROOT, RECIPES))
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `${RECIPES}/${name}`)
  const pages = PACKED_PAGES.filter((page) => page !== 'CHANGELOG.md')

  const filesByTopic = new Map([[inboxOf('*'), ['docs/guides/broadcasting.md']]])
  for (const file of [...pages, ...recipes]) {
    for (const topic of topicsOf(file)) {
      filesByTopic.set(topic, [...filesByTopic.get(topic) ?? [], file].sort())
    }
  }

  const shared = [...filesByTopic].filter(([, files]) => files.length > 1)
  t.strictSame(Object.fromEntries(shared), SHARED)
})

/** Whatever follows the first word of a name can be an id, so it becomes `*`. */
function topicsOf (file: string): Set<string> {
  const text = readPage(file)
  return new Set([...text.matchAll(TOPIC), ...text.matchAll(BUILT_NAME)].map(({ groups }) => {
    const pattern = groups!['name']!.replace(/ .*/, ' *')
    return groups!['keep'] === undefined ? pattern : `${pattern}, with history`
  }))
}
