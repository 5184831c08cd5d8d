import {
  buildEncodeWith, type Encode, type EncodeOptions, type EncodeWith
} from '../../messages/encode.ts'
import { removeFromJson, removeFromMessage } from './reserved-fields.ts'

/**
 * Builds the encoders for the `send` schema of a route with procedures, which remove the reserved
 * fields. `encodePlain` is the result of `buildEncode` for the same options.
 */
export function buildOutgoing (
  encodePlain: Encode, options: EncodeOptions
): { readonly encode: Encode, readonly encodeWith: EncodeWith | undefined } {
  if (options.json) {
    const encode: Encode = (message) => removeFromJson(encodePlain(message))
    return { encode, encodeWith: buildEncodeWith(encode, options) }
  }
  const encodeWith = buildEncodeWith(encodePlain, options)
  return {
    encode: (message) => encodePlain(removeFromMessage(message)),
    encodeWith: encodeWith && ((message, field) => encodeWith(removeFromMessage(message), field))
  }
}
