import type { AnyCodec } from '../../wire/codec.ts'
import { TEXT_PING } from '../../wire/text-ping.ts'
import type { Decode } from './decode.ts'
import { buildSplit } from './split.ts'

/**
 * Builds the function that says whether a route answers the text ping.
 *
 * A custom text codec may give that character a meaning, and it then remains a message. The codec
 * is asked when the first ping arrives, so that it never decodes anything that no client has sent.
 */
export function buildAnswersTextPing (
  codec: AnyCodec, isJson: boolean, decode: Decode
): () => boolean {
  if (isJson || codec.opcode === 'binary') return () => true
  let isInvalid: boolean | undefined
  return () => (isInvalid ??= isInvalidMessage(codec, decode))
}

function isInvalidMessage (codec: AnyCodec, decode: Decode): boolean {
  const parts = buildSplit(codec)(TEXT_PING)
  // This includes a route without a `receive` schema, whose handler decodes messages itself.
  if (parts === undefined) return true
  const inputs = codec.decodeAll === undefined ? [TEXT_PING] : parts
  try {
    return inputs.some((input) => 'problem' in decode(input))
  } catch {
    // A bug of the app. The ping becomes a message, whose decoding reports it.
    return false
  }
}
