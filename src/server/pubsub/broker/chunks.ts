/** The target length of one message, in characters of JSON. Its last item may exceed it. */
const CHUNK_LENGTH = 24 * 1024

/** Splits items into arrays that each fit into one envelope. */
export function * chunksOf<T> (items: Iterable<T>): Iterable<T[]> {
  let chunk: T[] = []
  let length = 0
  for (const item of items) {
    chunk.push(item)
    length += JSON.stringify(item).length
    if (length < CHUNK_LENGTH) continue
    yield chunk
    chunk = []
    length = 0
  }
  if (chunk.length > 0) yield chunk
}
