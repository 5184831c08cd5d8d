import { randomUUID } from 'node:crypto'
import type { Static } from '@fastify/type-provider-typebox'
import type { Achievement as AchievementSchema, Attributes, Rejected } from './payloads.ts'

export type Achievement = Static<typeof AchievementSchema>
export type Errors = Static<typeof Rejected>['errors']

const DEFAULTS = {
  title: null,
  description: null,
  display: true,
  points: 0,
  partial_progress: false,
  total_progress: null
}

/** Returns the protocol's error message for a value, or undefined if it is valid. */
type Validator = (value: unknown) => string | undefined

const VALIDATORS: Readonly<Record<keyof typeof DEFAULTS, Validator>> = {
  title: (value) => validateString(value, 255),
  description: (value) => validateString(value, 4096),
  display: validateBoolean,
  points: validatePoints,
  partial_progress: validateBoolean,
  total_progress: validateInteger
}

/**
 * Applies attributes to an existing achievement, or to a new one. Returns the result, or the
 * validation errors by field.
 */
export function buildAchievement (
  attributes: Static<typeof Attributes> | undefined,
  existing?: Achievement
): { achievement: Achievement } | { errors: Errors } {
  const given: Record<string, unknown> = attributes ?? {}
  const built: Record<string, unknown> = { key: randomUUID(), ...DEFAULTS, ...existing }
  const errors: Errors = {}

  for (const [field, validate] of Object.entries(VALIDATORS)) {
    if (given[field] !== undefined) built[field] = given[field] === '' ? null : given[field]
    const value = built[field]
    if (isBlank(value) && isRequired(field, built)) {
      errors[field] = ["can't be blank"]
    } else if (value !== null) {
      const error = validate(value)
      if (error !== undefined) errors[field] = [error]
    }
  }
  return Object.keys(errors).length > 0 ? { errors } : { achievement: built as Achievement }
}

function isBlank (value: unknown): boolean {
  return value === null || (typeof value === 'string' && value.trim() === '')
}

function isRequired (field: string, achievement: Record<string, unknown>): boolean {
  if (field === 'total_progress') return achievement['partial_progress'] === true
  return field !== 'description'
}

function validateString (value: unknown, maxLength: number): string | undefined {
  if (typeof value !== 'string') return 'is invalid'
  if (value.length > maxLength) return `should be at most ${maxLength} character(s)`
}

function validateBoolean (value: unknown): string | undefined {
  if (typeof value !== 'boolean') return 'is invalid'
}

function validateInteger (value: unknown): string | undefined {
  if (!Number.isSafeInteger(value)) return 'is invalid'
}

function validatePoints (value: unknown): string | undefined {
  if (!Number.isSafeInteger(value)) return 'is invalid'
  if (Number(value) < 0) return 'must be greater than or equal to 0'
  if (Number(value) > 100) return 'must be less than or equal to 100'
}
