// A client for trying the app: node src/terminal.ts USER PORT [LIST]
import { createInterface } from 'node:readline'
import { createSigner } from 'fast-jwt'
import { describeFailure, openClient } from './client.ts'
import { viewList } from './view.ts'

const HELP = 'Commands: add TEXT, edit ID TEXT, delete ID, invite USER, remove USER'
const [user = 'ann', port = '3000', list] = process.argv.slice(2)

// This stands in for your login service. A real client never has the secret.
const sign = createSigner({ key: process.env['JWT_SECRET'] ?? '', expiresIn: '1m' })
const { client, api } = openClient(`ws://127.0.0.1:${port}/ws`, {
  user,
  getToken: () => sign({ sub: user })
})
client.subscribe((state) => {
  if (state.status === 'closed') {
    console.log(`Closed: ${state.code} ${state.reason}`)
  }
})

const retry = { retry: true }
const listId = list === undefined
  ? await api.lists.create({ name: `The list of ${user}` }, retry)
  : Number(list)

console.log(HELP)
viewList(api, listId, (items, status) => {
  const texts = items.map(({ id, text }) => `${id}. ${text}`)
  console.log(`List ${listId} (${status}): ${texts.join(', ')}`)
})

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await runCommand(line)
  } catch (error) {
    console.log(describeFailure(error))
  }
}
client.close()

async function runCommand (line: string): Promise<unknown> {
  const [command, ...words] = line.trim().split(/\s+/)
  const text = words.join(' ')
  const itemId = Number.parseInt(text) || 0
  switch (command) {
    case 'add': return api.items.add({ listId, text }, retry)
    case 'edit': return api.items.edit({ listId, itemId, text: words.slice(1).join(' ') }, retry)
    case 'delete': return api.items.remove({ listId, itemId }, retry)
    case 'invite': return api.members.add({ listId, user: text }, retry)
    case 'remove': return api.members.remove({ listId, user: text }, retry)
    default: return console.log(HELP)
  }
}
