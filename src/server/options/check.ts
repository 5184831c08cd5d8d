import { inspect } from 'node:util'
import { isRecord } from '../../wire/objects.ts'
import { FST_WEBSOCK_INVALID_OPTION, FST_WEBSOCK_UNKNOWN_OPTION } from '../errors.ts'

/** A validation rule for an option's value. */
export interface Rule {
  /** Describes valid values. It completes the error message "Option `name` must be …". */
  readonly expected: string
  readonly validate: (value: unknown) => boolean
}

/** The rule and the default of each option of `O`. An option without a default stays undefined. */
export type OptionTable<O> = {
  readonly [K in keyof O]-?: readonly [rule: Rule, defaultValue?: O[K]]
}

/** The options `O` after the table's defaults have been applied. */
export type Resolved<O, Table> = {
  readonly [K in keyof O]-?: K extends keyof Table
    ? Table[K] extends readonly [Rule, unknown] ? NonNullable<O[K]> : O[K] | undefined
    : never
}

/**
 * Checks options and adds their defaults. An option set to undefined gets its default.
 *
 * `where` completes "Option `name` …". Throws FST_WEBSOCK_UNKNOWN_OPTION or
 * FST_WEBSOCK_INVALID_OPTION.
 */
export function resolveOptions<O extends object, const Table extends OptionTable<O>> (
  given: O, table: Table, where: string
): Resolved<O, Table> {
  return withDefaults(checkOptions(given, table, where), table)
}

/** Checks options like `resolveOptions`, and returns only those that are set. */
export function checkOptions<O extends object> (
  given: O, table: OptionTable<O>, where: string
): Partial<O> {
  if (!isRecord(given)) {
    throw new FST_WEBSOCK_INVALID_OPTION(`list ${where}`, 'an object', show(given))
  }
  const set = withoutUndefined(given)
  for (const [name, value] of Object.entries(set)) {
    if (!Object.hasOwn(table, name)) {
      throw new FST_WEBSOCK_UNKNOWN_OPTION(name, where, Object.keys(table).join(', '))
    }
    const [rule] = table[name as keyof O]
    if (!rule.validate(value)) {
      throw new FST_WEBSOCK_INVALID_OPTION(`\`${name}\` ${where}`, rule.expected, show(value))
    }
  }
  return set
}

/** Adds the defaults to options that have been checked. */
export function withDefaults<O extends object, const Table extends OptionTable<O>> (
  given: O, table: Table
): Resolved<O, Table> {
  const defaults = Object.entries<readonly [Rule, unknown?]>(table)
    .map(([name, [, defaultValue]]) => [name, defaultValue])
  return { ...Object.fromEntries(defaults), ...withoutUndefined(given) } as Resolved<O, Table>
}

// Fastify itself reads these options of `register`.
const FASTIFY_OPTIONS = new Set(['prefix', 'logLevel', 'logSerializers'])

/** Removes the options that are meant for Fastify from a plugin's options. */
export function ownOptions<O extends object> (given: O, table: OptionTable<O>): O {
  return Object.fromEntries(Object.entries(given).filter(
    ([name]) => Object.hasOwn(table, name) || !FASTIFY_OPTIONS.has(name)
  )) as O
}

export function withoutUndefined<O extends object> (given: O): O {
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as O
}

/** Formats a value for an error message, on one short line. */
export function show (value: unknown): string {
  return inspect(value, { depth: 1, breakLength: Infinity }).slice(0, 80)
}

// Rules shared by several option tables.

export const BOOLEAN: Rule = {
  expected: 'a boolean',
  validate: (value) => typeof value === 'boolean'
}
export const FUNCTION: Rule = { expected: 'a function', validate: isFunction }

export function integer (min: number, max: number): Rule {
  return {
    expected: `an integer from ${min} to ${max}`,
    validate: (value) =>
      Number.isInteger(value) && (value as number) >= min && (value as number) <= max
  }
}

export function text (maxLength: number): Rule {
  return {
    expected: `a string of at most ${maxLength} characters`,
    validate: (value) => typeof value === 'string' && value.length <= maxLength
  }
}

/** Accepts one of the given strings. */
export function oneOf (...values: readonly string[]): Rule {
  const quoted = values.map((value) => `"${value}"`)
  return {
    expected: `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1)}`,
    validate: (value) => values.some((known) => known === value)
  }
}

/** Accepts an object whose fields are valid options of the table. */
export function optionsOf (table: Readonly<Record<string, readonly [Rule, unknown?]>>): Rule {
  const parts = Object.entries(table).map(([name, [{ expected }]]) => `${name}: ${expected}`)
  return {
    expected: `{ ${parts.join(', ')} }`,
    // Avoids copying the object: this checks `keep`, and apps often call `topic()` per message.
    validate: (value) => isRecord(value) && Object.keys(value).every((name) =>
      value[name] === undefined ||
      (Object.hasOwn(table, name) && table[name]?.[0].validate(value[name]) === true))
  }
}

export function isFunction (value: unknown): boolean {
  return typeof value === 'function'
}
