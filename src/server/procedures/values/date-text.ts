type Day = readonly [year: number, month: number, day: number]

const DAY_MS = 86_400_000
/** Leaves room for the name of a time zone, which `Date.prototype.toString` appends. */
const MAX_LENGTH = 128

/** What `toISOString` writes, on a day that every month has. */
const COMMON = /^\d{4}-\d\d-(?:[01]\d|2[0-8])T\d\d:\d\d:\d\d\.\d{3}Z$/
/** ISO 8601 without a time, which JavaScript reads as UTC. */
const DAY_ONLY = /^(\d{4}|[+-]\d{6})(?:-(\d\d)(?:-(\d\d))?)?$/
/** ISO 8601 with a time, but without a day. */
const WITHOUT_DAY = /^(\d{4}|[+-]\d{6})(?:-(\d\d))?T/
const YEAR_FIRST = /^\s*(\d{4}|[+-]\d{6})[-/.](\d\d?)[-/.](\d\d?)(?!\d)/

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
const MONTH_NAME = new RegExp(`\\b(?:${MONTHS.join('|')})`, 'i')
const TIME_WITH_OFFSET = /\d\d?:\d\d(?::\d\d(?:\.\d+)?)?\s*(?:[ap]m\s*)?[+-]\d[\d:]*/i
/** The names of RFC 2822 §4.3. */
const NAME = /(?<![a-z])(?:z|utc?|gmt|[ecmp][sd]t)(?![a-z])/i
const EVERY_NAME = new RegExp(NAME, 'gi')
/** A name with an optional offset. */
const ZONE_NAME = new RegExp(String.raw`${NAME.source}(?:\s*[+-]\d[\d:]*)?`, 'i')
const TIME = /\d\d?:\d\d(?::\d\d(?:\.\d+)?)?/
/** An offset anywhere after the time. The dashes of a day, as in 31-Jan-2030, are none. */
const LATER_OFFSET = new RegExp(
  String.raw`${TIME.source}(?:[^(]*?(?:\s|[ap]m|${NAME.source}))??[+-]\d[\d:]*`, 'i'
)

/**
 * Returns the date that a string names. Returns undefined where `new Date` would guess: for a day
 * that the month lacks, a time without a zone, a year of two digits, and an order like 01/02/2030.
 */
export function parseDate (text: string): Date | undefined {
  if (text.length > MAX_LENGTH) return undefined
  const isCommon = COMMON.test(text)
  const date = new Date(isCommon ? text : withoutNameAfterOffset(text))
  if (Number.isNaN(date.getTime())) return undefined
  if (isCommon) return date
  const day = readDay(text)
  return day !== undefined && isOn(day, date) ? date : undefined
}

/** In `+0800 CST`, the parser would prefer the name, and read it as a zone of the USA. */
function withoutNameAfterOffset (text: string): string {
  const offset = LATER_OFFSET.exec(text)
  if (offset === null) return text
  const end = offset.index + offset[0].length
  return text.slice(0, end) + text.slice(end).replace(EVERY_NAME, ' ')
}

/** Returns undefined if the string is ambiguous. */
function readDay (text: string): Day | undefined {
  const dayOnly = DAY_ONLY.exec(text)
  if (dayOnly !== null) return toDay(dayOnly)
  // The parser ignores what is in parentheses.
  const spelled = text.replace(/\(.*/s, '')
  if (!TIME_WITH_OFFSET.test(spelled) && !ZONE_NAME.test(spelled)) return undefined
  const yearFirst = YEAR_FIRST.exec(spelled) ?? WITHOUT_DAY.exec(spelled)
  if (yearFirst !== null) return toDay(yearFirst)

  const rest = spelled.replace(TIME_WITH_OFFSET, ' ').replace(ZONE_NAME, ' ').replace(TIME, ' ')
  const numbers = rest.match(/\d+/g) ?? []
  const year = numbers.find(({ length }) => length === 4)
  const [first, second] = numbers.filter(({ length }) => length <= 2).map(Number)
  const name = MONTH_NAME.exec(rest)?.[0].toLowerCase()
  if (year === undefined || first === undefined) return undefined
  if (name !== undefined) return [Number(year), MONTHS.indexOf(name) + 1, first]
  // The parser expects the month first. That is a guess, unless the other order is impossible.
  const isClear = second !== undefined && (second > 12 || second === first)
  return isClear ? [Number(year), first, second] : undefined
}

function toDay ([, year, month = '1', day = '1']: RegExpExecArray): Day {
  return [Number(year), Number(month), Number(day)]
}

/** True if the day exists, and the date is on it in some time zone. */
function isOn ([year, month, day]: Day, date: Date): boolean {
  const start = new Date(0)
  start.setUTCFullYear(year, month - 1, day)
  const elapsedMs = date.getTime() - start.getTime()
  return start.getUTCDate() === day && elapsedMs >= -DAY_MS && elapsedMs <= 2 * DAY_MS
}
