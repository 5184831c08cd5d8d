// The calls whose rows are in dump.sql. Those of the copy were written by write-once.ts of 3.0.0.

const at = new Date('2027-01-08T12:00:00.123Z')
const shared = { a: 1 }

export const SECRET = 'the secret of the stored digests: é😀'
export const USER = 'zoë 😀'
export const TARGET = 'text of item 7'
export const SEQUENCE = { sender: 'tab', number: 10 ** 15 - 2 }

export const CALLS_OF_COPY = [
  { ref: 'number', result: 7 },
  { ref: 'string', result: 'é😀' },
  { ref: 'nothing', result: undefined }
]

/** The route's codec is `v8.serialize`, so the inputs have every kind of token. */
export const CALLS = [
  { ref: 'no input', input: undefined, result: undefined },
  { ref: 'date', input: at, result: at },
  {
    ref: 'json 😀',
    input: { é: [1.5, -1e21, true, null], b: { '😀': '\0\ud800', '\uffff': [] }, 10: {}, 9: '' },
    result: { rows: [{ id: 1, at }], text: at.toISOString(), odd: '\0"é', none: null }
  },
  {
    ref: 'other values',
    input: [7n, NaN, undefined, Buffer.of(0, 255), new Map([[1, 2]]), new Set('a'), /a/g],
    result: [at, 0]
  },
  { ref: 'shared', input: [shared, shared], result: false }
]
