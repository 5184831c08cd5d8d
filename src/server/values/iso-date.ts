const DAY_MS = 86_400_000
const START_OF_YEAR_10000 = 253_402_300_800_000
const LEAP_YEARS_BEFORE_1970 = 477
/** The days of a year before each month, and before the next year. */
const MONTH_STARTS = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365]
const LEAP_MONTH_STARTS = MONTH_STARTS.map((days, index) => index < 2 ? days : days + 1)

// The character codes of an ISO string.
const ZERO = 48
const DASH = 45
const COLON = 58
const DOT = 46
const T = 84
const Z = 90

const { getTime } = Date.prototype
const builtInToJson = findBuiltIn('toJSON')
const builtInToIsoString = findBuiltIn('toISOString')

/** Like `toISOString`, and several times as fast. Returns undefined for an invalid date. */
export function formatDate (date: Date): string | undefined {
  const time = getTime.call(date)
  if (Number.isNaN(time)) return undefined
  if (time < 0 || time >= START_OF_YEAR_10000) return date.toISOString()

  const days = Math.floor(time / DAY_MS)
  const { year, month, day } = toCalendarDate(days)
  const ms = (time - days * DAY_MS) | 0
  const hours = ms / 3_600_000 | 0
  const minutes = (ms / 60_000 | 0) % 60
  const seconds = (ms / 1000 | 0) % 60
  // One flat string: `JSON.stringify` would have to flatten a concatenation.
  return String.fromCharCode(
    digit(year, 1000), digit(year, 100), digit(year, 10), digit(year, 1), DASH,
    digit(month, 10), digit(month, 1), DASH,
    digit(day, 10), digit(day, 1), T,
    digit(hours, 10), digit(hours, 1), COLON,
    digit(minutes, 10), digit(minutes, 1), COLON,
    digit(seconds, 10), digit(seconds, 1), DOT,
    digit(ms, 100), digit(ms, 10), digit(ms, 1), Z
  )
}

/** Converts days since 1970. The methods of `Date` for that are as slow as all the rest. */
function toCalendarDate (days: number): { year: number, month: number, day: number } {
  // No year is longer than 366 days, so the estimate is never too late.
  let year = 1970 + (days / 366 | 0)
  while (firstDayOf(year + 1) <= days) year++
  const dayOfYear = days - firstDayOf(year)
  const starts = firstDayOf(year + 1) - firstDayOf(year) === 366 ? LEAP_MONTH_STARTS : MONTH_STARTS
  let index = dayOfYear / 31 | 0
  if (dayOfYear >= (starts[index + 1] as number)) index++
  return { year, month: index + 1, day: dayOfYear - (starts[index] as number) + 1 }
}

/** Returns 1 January of a year, in days since 1970. */
function firstDayOf (year: number): number {
  const past = year - 1
  const leapYears = (past / 4 | 0) - (past / 100 | 0) + (past / 400 | 0)
  return (year - 1970) * 365 + leapYears - LEAP_YEARS_BEFORE_1970
}

/** Returns the character code of one decimal digit of a number. */
function digit (number: number, place: number): number {
  return ZERO + (number / place | 0) % 10
}

/** False if the application has changed how JSON writes this date, or all dates. */
export function hasBuiltInJson (date: Date): boolean {
  return date.toJSON === builtInToJson && date.toISOString === builtInToIsoString
}

/** Returns a method of all dates, or null if it was replaced before this module was loaded. */
function findBuiltIn (name: 'toJSON' | 'toISOString'): unknown {
  const method = Date.prototype[name]
  const source = String(method)
  return source.startsWith(`function ${name}(`) && source.includes('[native code]') ? method : null
}
