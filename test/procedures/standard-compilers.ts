import type { Compiler } from './libraries.ts'

export function toResult ({ issues, value }: any): object {
  if (issues === undefined) return { value }
  return { error: issues.map(({ message }: any) => ({ message })) }
}

/** The ways in which a validator compiler can call `~standard.validate`. */
export const STANDARD_COMPILERS = {
  'takes a promise for success': ({ schema }) => (data) =>
    toResult(schema['~standard'].validate(data)),
  'keeps the function': ({ schema }) => {
    const { validate } = schema['~standard']
    return (data) => toResult(validate(data))
  },
  'passes a promise on': ({ schema }) => (data) => {
    const result = schema['~standard'].validate(data)
    return result instanceof Promise ? result.then(toResult) : toResult(result)
  }
} satisfies Record<string, Compiler>
