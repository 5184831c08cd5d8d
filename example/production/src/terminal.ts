// A client for trying the app. Without a list's number, it creates a list.
import { createInterface } from 'node:readline'
import { createSigner } from 'fast-jwt'
import { describeFailure, openClient } from './client.ts'
import { viewList } from './view.ts'

const HELP = 'Commands: add TEXT, edit ID TEXT, delete ID, invite USER, remove USER'
const [user, port = '3000', list] = process.argv.slice(2)
if (user === undefined || !/^\d+$/.test(port) || !/^\d*$/.test(list ?? '')) {
  console.error('Usage: node --env-file=.env src/terminal.ts USER [PORT] [LIST_NUMBER]')
  process.exit(1)
}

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
  const [command = '', ...words] = line.trim().split(/\s+/)
  const [first = '', ...rest] = words
  const itemId = /^\d+$/.test(first) ? Number(first) : undefined

  if (command === 'add') {
    return api.items.add({ listId, text: words.join(' ') }, retry)
  }
  if (command === 'edit' && itemId !== undefined) {
    return api.items.edit({ listId, itemId, text: rest.join(' ') }, retry)
  }
  if (command === 'delete' && itemId !== undefined && words.length === 1) {
    return api.items.remove({ listId, itemId }, retry)
  }
  if (command === 'invite' && words.length === 1) {
    return api.members.add({ listId, user: first }, retry)
  }
  if (command === 'remove' && words.length === 1) {
    return api.members.remove({ listId, user: first }, retry)
  }
  console.log(HELP)
}
