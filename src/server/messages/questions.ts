import type { OutgoingFrame } from '../../wire/frame.ts'
import type { QuestionCodec } from '../connection/ports.ts'
import { FST_WEBSOCK_NO_ANSWER, FST_WEBSOCK_UNSENDABLE } from '../errors.ts'
import { Mismatch, type Check } from '../schemas/check.ts'
import type { Encode, EncodeWith } from './encode.ts'

/*
 * The library adds `ref` to questions and expects it in answers, but the user's schemas may require
 * that field, forbid it or not mention it. In a union, this can differ from member to member. So a
 * message is tried with and without `ref`, and the result that keeps more of its content wins.
 */

interface QuestionOptions {
  readonly json: boolean
  readonly encode: Encode
  readonly encodeWith: EncodeWith | undefined
  /** Validates answers. Undefined when the route has neither `answer` nor `receive`. */
  readonly checkAnswer: Check | undefined
  /** Validates ordinary messages. Undefined without `receive`. */
  readonly check: Check | undefined
}

const acceptAll: Check = (message) => message

/** Builds the functions with which `ws.ask` encodes a question and reads its answer. */
export function buildQuestions (options: QuestionOptions): QuestionCodec {
  const { checkAnswer = acceptAll, check = acceptAll } = options
  return {
    encode: (question, ref) => encodeQuestion(question, ref, options),
    check (answer, hasRef) {
      const result = hasRef ? checkEitherWay(answer as object, checkAnswer) : checkAnswer(answer)
      if (!(result instanceof Mismatch)) return result
      throw new FST_WEBSOCK_NO_ANSWER(`it sent one that does not match: ${result.message}`)
    },
    isOrdinary (message) {
      try {
        return checkAnswer(message) instanceof Mismatch && !(check(message) instanceof Mismatch)
      } catch {
        // An async validator. Treated as an answer, the message makes `ws.ask` report that.
        return false
      }
    }
  }
}

function checkEitherWay (message: object, check: Check): unknown {
  const content = omitRef(message)
  const withoutRef = check(content)
  const isValid = !(withoutRef instanceof Mismatch)
  if (isValid && countFields(withoutRef) >= countFields(content)) return withoutRef
  const withRef = check(message)
  if (!(withRef instanceof Mismatch)) {
    return isValid && countFields(withoutRef) >= countFields(withRef) ? withoutRef : withRef
  }
  if (!(withoutRef instanceof Mismatch) || withoutRef.message === withRef.message) return withoutRef
  return new Mismatch(`${withoutRef.message} (without its ref); ${withRef.message} (with it)`)
}

function omitRef (message: object): object {
  const { ref, ...content } = message as { readonly ref?: unknown }
  return content
}

/** Counts the fields other than `ref`. */
function countFields (message: unknown): number {
  return Object.keys(Object(message) as object).filter((name) => name !== 'ref').length
}

function encodeQuestion (question: unknown, ref: string, options: QuestionOptions): OutgoingFrame {
  const { json, encode, encodeWith } = options
  const isObjectForm = (question as { ref?: unknown } | null | undefined)?.ref === ref
  if (isObjectForm && encodeWith !== undefined) {
    const finish = prepareEitherWay(question as object, encodeWith, json)
    if (!json) return finish(ref)
    // If the schema has written the ref, perhaps as a number, it must not be added again.
    const frame = finish(undefined)
    return String(frame.data).includes(ref) ? frame : finish(ref)
  }
  const frame = encode(question)
  if (!json || String(frame.data).includes(ref)) return frame
  throw new FST_WEBSOCK_UNSENDABLE(
    'the ref is not in the JSON of the question. The `send` schema must name the field of the ref')
}

/** Applies the `send` schema. If it rejects both forms, throws the error of the one with `ref`. */
function prepareEitherWay (
  question: object, encodeWith: EncodeWith, json: boolean
): ReturnType<EncodeWith> {
  const errors: unknown[] = []
  const candidates = [question, omitRef(question)].flatMap((form) => {
    try {
      const finish = encodeWith(form, 'ref')
      const { data } = finish('')
      return [{ finish, size: json ? countFields(JSON.parse(String(data))) : data.length }]
    } catch (error) {
      errors.push(error)
      return []
    }
  })
  const [best] = candidates.sort((a, b) => b.size - a.size)
  if (best === undefined) throw errors[0]
  return best.finish
}
