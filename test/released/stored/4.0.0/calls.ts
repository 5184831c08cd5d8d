// The calls of `things.save` whose rows are in write-once.sql, in the order in which one client has
// sent them. Each has the ref `ref of <kind>`, and the target `value <kind>`.

export const SECRET = 'the secret of this fixture, which protects nothing'
export const USER = 'zoë'
export const SENDER = '335336178318023'

/** The result of each kind. */
export const RESULTS = {
  nothing: undefined,
  number: 7,
  text: 'é😀 "quoted"',
  date: new Date(5),
  row: {
    id: 1,
    at: new Date(6),
    tags: ['a', null],
    parts: [{ at: new Date(7) }, { at: '1970-01-01T00:00:00.008Z' }]
  }
}

export function inputOf (kind: string): object {
  return { kind, note: 'first', at: new Date(1), list: [1, { a: null }] }
}
