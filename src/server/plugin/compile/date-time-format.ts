import type { Ajv } from './app-keywords.ts'

const MONTH_AND_DAY = [
  '(?:0[1-9]|1[0-2])-(?:0[1-9]|1\\d|2[0-8])',
  '(?:0[13-9]|1[0-2])-(?:29|30)',
  '(?:0[13578]|1[02])-31'
].join('|')
const HOUR_AND_MINUTE = '(?:[01]\\d|2[0-3]):[0-5]\\d'
/** With more digits, ajv-formats may round 59.9… up to a leap second. */
const SECOND = '[0-5]\\d(?:\\.\\d{1,9})?'

/** The valid timestamps of RFC 3339 in their usual spelling, without leap days and leap seconds. */
const USUAL_TIMESTAMP = new RegExp(
  `^\\d{4}-(?:${MONTH_AND_DAY})T${HOUR_AND_MINUTE}:${SECOND}(?:Z|[+-]${HOUR_AND_MINUTE})$`
)

interface Format { readonly validate: (text: string) => boolean }

/**
 * Lets the `date-time` of ajv-formats accept a usual timestamp without taking it apart, which takes
 * a fifth of the time of echoing rows with timestamps. It still decides about all other strings.
 */
export function speedUpDateTime (ajv: Pick<Ajv, 'formats' | 'addFormat'>): void {
  const format = ajv.formats['date-time'] as Format
  const { validate } = format
  ajv.addFormat('date-time', {
    ...format,
    validate: (text: string) => USUAL_TIMESTAMP.test(text) || validate(text)
  })
}
