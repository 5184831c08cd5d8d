import type { QuestionCodec } from '../connection/route-context.ts'
import { FST_WEBSOCK_NO_ANSWER, FST_WEBSOCK_UNSENDABLE } from '../errors.ts'
import type { AnyCodec } from '../../wire/codec.ts'
import type { OutgoingFrame } from '../../wire/frame.ts'
import { Mismatch, type Check } from './check.ts'
import type { buildEncodeWith } from './encode.ts'
import { buildSplit } from './split.ts'

interface QuestionOptions {
  readonly codec: AnyCodec
  readonly json: boolean
  readonly encode: (message: unknown) => OutgoingFrame
  readonly encodeWith: ReturnType<typeof buildEncodeWith>
  /** Validates answers. Undefined when the route has neither `answer` nor `receive`. */
  readonly check: Check | undefined
}

/** Builds the functions with which `ws.ask` encodes a question and reads its answer. */
export function buildQuestions (options: QuestionOptions): QuestionCodec {
  const { codec, check = (answer) => answer } = options
  return {
    encode: (question, ref) => encodeQuestion(question, ref, options),
    split: buildSplit(codec),
    check (answer, ref) {
      const { ref: own, ...rest } = answer as { readonly ref?: unknown }
      const hasField = !Array.isArray(answer) && String(own) === ref
      let checked = check(hasField ? rest : answer)
      // A schema may name the field `ref`, or allow only the fields that it names.
      const isAboutRef = checked instanceof Mismatch && /\bref\b/.test(checked.message)
      if (hasField && isAboutRef) checked = check(answer)
      if (!(checked instanceof Mismatch)) return checked
      throw new FST_WEBSOCK_NO_ANSWER(`it sent one that does not match: ${checked.message}`)
    }
  }
}

function encodeQuestion (
  question: unknown, ref: string, { json, encode, encodeWith }: QuestionOptions
): OutgoingFrame {
  const hasField = (question as { ref?: unknown } | null | undefined)?.ref === ref
  // A `send` schema need not name the field `ref`.
  const finish = hasField ? encodeWith?.(question, 'ref') : undefined
  const frame = finish?.(json ? undefined : ref) ?? encode(question)
  if (!json || String(frame.data).includes(ref)) return frame
  if (finish !== undefined) return finish(ref)
  throw new FST_WEBSOCK_UNSENDABLE(
    'the ref is not in the JSON of the question. The `send` schema must name the field of the ref')
}
