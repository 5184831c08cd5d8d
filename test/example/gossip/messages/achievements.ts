import { each, times, type Step, type Table } from './play.ts'

const achieve = { supports: ['channels', 'achievements'] }
const wrong = (errors: object) => ({ status: 'failure', payload: { errors } })
const notFound = wrong({ key: ['not found'] })
const noPoints = wrong({ points: ['no points left'] })
const BLANK = ["can't be blank"]
const INVALID = ['is invalid']

const made = (payload: object) => ({
  key: '@key',
  title: 'T',
  description: null,
  display: true,
  points: 0,
  partial_progress: false,
  total_progress: null,
  ...payload
})
const creates = (payload: object, result = payload): Step =>
  ['A', 'achievements/create', payload, { status: 'success', payload: made(result) }]

const listed = (total: number, ...achievements: object[]) =>
  ({ payload: { total, achievements: achievements.map(made) } })
const titled = (titles: string) => [...titles].map((title) => ({ title }))
const EVENTS = ['sync', 'create', 'update', 'delete'].map((name) => `achievements/${name}`)

export const ACHIEVEMENTS: Table = {
  'each request fails without the flag "achievements"': [{ A: {} },
    ...each(EVENTS, (event) => [['A', event, { title: 'T' }, 'missing support for "achievements"']])
  ],
  'a request without a ref has no effect, and one with the ref null fails': [{ A: achieve },
    ...each(EVENTS, (event) => [
      ['A', 'sends', { event, payload: { title: 'T' } }], ['A', 'getsNothing'],
      [
        'A', 'sends', { event, ref: null, payload: { title: 'T' } },
        { event, ref: null, status: 'failure', error: 'an error occurred, try again' }
      ]
    ]),
    ['A', 'achievements/sync', undefined, listed(0)]
  ],
  'achievements/create fills in the defaults, and generates the key': [{ A: achieve },
    creates({ title: 'T' }),
    creates({ title: 'T', description: 'd', display: false }),
    creates({ title: 'T', points: 100, partial_progress: true, total_progress: 5 }),
    creates({ title: 'T', description: null, total_progress: null }),
    creates({ title: 'T', description: '', total_progress: '' }, {}),
    creates({ title: 'T', key: 'mine', extra: 1 }, {})
  ],
  'achievements/create lists its errors by field': [{ A: achieve },
    ...each([
      [undefined, { title: BLANK }],
      [null, { title: BLANK }],
      [{ title: ' ' }, { title: BLANK }],
      [
        { title: 5, description: 5, display: 'yes' },
        { title: INVALID, description: INVALID, display: INVALID }
      ],
      [
        { title: 'T', points: '5', partial_progress: 1, total_progress: 1.5 },
        { points: INVALID, partial_progress: INVALID, total_progress: INVALID }
      ],
      [
        { title: 'T', display: null, points: null, partial_progress: null },
        { display: BLANK, points: BLANK, partial_progress: BLANK }
      ],
      [
        { title: 't'.repeat(256), description: 'd'.repeat(4097) },
        {
          title: ['should be at most 255 character(s)'],
          description: ['should be at most 4096 character(s)']
        }
      ],
      [{ title: 'T', total_progress: ' ' }, { total_progress: INVALID }],
      [{ title: 'T', points: -1 }, { points: ['must be greater than or equal to 0'] }],
      [{ title: 'T', points: 101 }, { points: ['must be less than or equal to 100'] }],
      [{ title: 'T', partial_progress: true }, { total_progress: BLANK }]
    ] as const, ([payload, errors]) => [['A', 'achievements/create', payload, wrong(errors)]]),
    ['A', 'achievements/sync', undefined, listed(0)]
  ],
  'achievements/create fails when the points of the game sum to 500': [{ A: achieve },
    ...times(5, creates({ title: 'T', points: 100 })),
    ['A', 'achievements/create', { title: 'T' }, noPoints]
  ],
  'achievements/create fails when the game has 500 achievements, also without points': [
    { A: achieve },
    ...times(500, creates({ title: 'T' }), ['time', 'advances', 1000]),
    ['A', 'achievements/create', { title: 'T' }, noPoints]
  ],
  'achievements/update keeps the key and the fields that it does not contain': [
    { A: achieve, B: achieve },
    creates({ title: 'T', points: 5 }),
    [
      'A', 'achievements/update', { key: '@key', title: 'U', description: 'd' },
      { status: 'success', payload: made({ title: 'U', description: 'd', points: 5 }) }
    ],
    ['A', 'achievements/update', { key: '@key', title: null }, wrong({ title: BLANK })],
    ['B', 'achievements/update', { key: '@key', title: 'U' }, notFound],
    ['A', 'achievements/sync', undefined, listed(1, { title: 'U', description: 'd', points: 5 })]
  ],
  'achievements/delete removes the achievement': [{ A: achieve },
    creates({ title: 'T' }),
    ['A', 'achievements/delete', { key: '@key' }, { status: 'success', payload: { key: '@key' } }],
    ['A', 'achievements/delete', { key: '@key' }, notFound]
  ],
  'achievements/update and achievements/delete fail for an unknown or missing key': [{ A: achieve },
    ...each(['achievements/update', 'achievements/delete'], (event) => each(
      [undefined, {}, ...['x', null, 5, {}, { toString: 1 }].map((key) => ({ key }))],
      (payload) => [['A', event, payload, notFound]]
    ))
  ],
  'achievements/sync sends ten achievements in a frame, sorted by title, with the total': [
    { A: achieve },
    ...titled('LBKAJCIDHEGF').map((payload) => creates(payload)),
    ['A', 'achievements/sync', undefined, listed(12, ...titled('ABCDEFGHIJ'))],
    ['A', 'receives', { event: 'achievements/sync', ref: 1, ...listed(12, ...titled('KL')) }],
    ['A', 'getsNothing']
  ]
}
