import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import type { PostgresServer } from '../helpers/brokers/postgres.ts'
import { eventually, RETRY, type User } from './user.ts'

const SAVED = 'Saved'
export const UNKNOWN = 'May not be saved'

/** Records each text that an item has had, in the order of the commits. */
export const AUDIT = `
  CREATE TABLE audit (number serial, list_id integer, text text);
  CREATE FUNCTION audit () RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO audit (list_id, text) VALUES (NEW.list_id, NEW.text); RETURN NULL; END $$;
  CREATE TRIGGER audit AFTER INSERT OR UPDATE ON items FOR EACH ROW EXECUTE FUNCTION audit()`

interface Write {
  /** The user, `add` or `edit`, and a number that grows. */
  readonly text: string
  /** `SAVED`, or what the project tells its user about the failure. */
  readonly outcome: string
}

/** Lets each user add items and edit one of their own, three calls at a time, until `stop`. */
export class Traffic {
  readonly listId: number
  readonly users: readonly User[]
  readonly writes: Write[] = []
  readonly #loops: Array<Promise<void>>
  #isStopped = false

  constructor (listId: number, users: readonly User[]) {
    this.listId = listId
    this.users = users
    this.#loops = users.map((user) => this.#run(user))
  }

  get failures (): Write[] {
    return this.writes.filter(({ outcome }) => outcome !== SAVED)
  }

  /** Resolves when each of these users has saved some more writes. */
  async progress (users = this.users): Promise<void> {
    const start = this.writes.length
    const countSaved = ({ name }: User) => this.writes.slice(start)
      .filter(({ text, outcome }) => text.startsWith(name) && outcome === SAVED).length
    await eventually(() => users.every((user) => countSaved(user) >= 12))
  }

  async stop (): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#loops)
  }

  /** Stops, and compares what the users were told and what they see with the database. */
  async check (t: Test, postgres: PostgresServer, viewers = this.users): Promise<void> {
    await this.stop()
    const audit = await postgres.query(
      'SELECT text FROM audit WHERE list_id = $1 ORDER BY number', this.listId
    )
    const stored: string[] = audit.map(({ text }) => text)
    const wrong = this.writes.filter(({ text, outcome }) => {
      const count = stored.filter((other) => other === text).length
      return outcome.startsWith(UNKNOWN) ? count > 1 : count !== Number(outcome === SAVED)
    })
    t.strictSame(wrong, [], `each of ${this.writes.length} writes has the reported outcome`)

    for (const { name } of this.users) {
      const numbers = stored.filter((text) => text.startsWith(`${name} edit`))
        .map((text) => Number(text.split(' ')[2]))
      t.strictSame(numbers, numbers.toSorted((a, b) => a - b), `the edits of ${name} are in order`)
    }

    const items = await postgres.query(
      'SELECT id, text FROM items WHERE list_id = $1 ORDER BY id', this.listId
    )
    for (const { name, view } of viewers) {
      const isCurrent = () => isDeepStrictEqual(view, { items, status: 'live' })
      await t.resolves(eventually(isCurrent), `the view of ${name} equals the database`)
    }
  }

  async #run (user: User): Promise<void> {
    const { listId } = this
    const { api, name, client } = user
    const itemId = await api.items.add({ listId, text: name }, RETRY)
    const add = (text: string) => api.items.add({ listId, text }, RETRY)
    const edit = (text: string) => api.items.edit({ listId, itemId, text }, RETRY)
    // A closed client rejects immediately, so the loop would never yield.
    for (let n = 0; !this.#isStopped && client.getSnapshot().status !== 'closed'; n += 2) {
      await Promise.all([
        this.#record(user, `${name} add ${n}`, add),
        this.#record(user, `${name} edit ${n}`, edit),
        this.#record(user, `${name} edit ${n + 1}`, edit)
      ])
    }
  }

  async #record (user: User, text: string, write: (text: string) => Promise<void>): Promise<void> {
    const outcome = await write(text).then(() => SAVED, user.describeFailure)
    this.writes.push({ text, outcome })
  }
}
