import t from 'tap'
import { countFigures } from './figures.ts'

void t.test('the measurement sees each kind of fault, and only in its own clients', async (t) => {
  const report = { client: 1, count: 7, calls: 1, unsent: [6, 7], unanswered: [5] }
  const stored = [1, 1, 4, 2, 5, 6].map((n) => ({ client: 1, n }))
  t.strictSame(countFigures([report], [{ client: 2, n: 3 }, ...stored]), {
    sent: 5, lost: 1, surplus: 2, outOfOrder: 1, calls: 1, unanswered: 1, unsent: 2
  })
})
