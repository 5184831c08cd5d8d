// The behaviour that zod.ts and typebox.ts have in common.
import assert from 'node:assert/strict'

/** The members of a test client that the checks use. */
interface Client {
  refused?: { statusCode: number }
  closed: PromiseLike<{ code: number }>
  api: { find: (input: { name: string }) => Promise<{ name: string }> }
  send: (message: { event: 'invite', name: string }) => void
  next: () => Promise<unknown>
}

/** Throws unless the app runs its hook, rejects invalid data and strips undeclared fields. */
export async function checkApp (connect: (url: string) => Promise<Client>): Promise<void> {
  const outsider = await connect('/staff?nick=ann')
  assert.equal(outsider.refused?.statusCode, 403)

  const client = await connect('/lobby?nick=ann')
  assert.deepEqual(await client.api.find({ name: 'bob' }), { name: 'bob' })
  await assert.rejects(client.api.find({ name: '' }), { statusCode: 400 })

  client.send({ event: 'invite', name: 'bob' })
  assert.deepEqual(await client.next(), { event: 'invited', room: 'lobby', user: { name: 'bob' } })

  client.send({ event: 'invite', name: '' })
  assert.equal((await client.closed).code, 1008)
}

/** Returns a database row, with a field that no schema declares. */
export function findUser (name: string) {
  return { name, passwordHash: 'secret' }
}
