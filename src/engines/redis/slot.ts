/** Returns the hash slot of a channel in a Redis Cluster: CRC16 (XMODEM) of the hashed bytes. */
export function slotOf (channel: string): number {
  let crc = 0
  for (const byte of Buffer.from(hashedPartOf(channel))) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ 0x1021
  }
  return (crc & 0xffff) % 16_384
}

/** The first number in each slot, of those below `tried`. */
const numbers: string[] = []
let tried = 0

/**
 * Returns a text that Redis Cluster puts into the slot of this channel when it stands in braces: a
 * script may only use keys and sharded channels of one slot.
 */
export function tagOf (channel: string): string {
  const hashed = hashedPartOf(channel)
  if (!hashed.includes('}')) return hashed
  const slot = slotOf(channel)
  // It takes thousands of tries, so the numbers of other slots are kept, too.
  for (; numbers[slot] === undefined; tried++) numbers[slotOf(`${tried}`)] ??= `${tried}`
  return numbers[slot]
}

/**
 * Returns the part of a channel that decides about its hash slot: its hash tag, or all of it (Redis
 * Cluster specification).
 */
function hashedPartOf (channel: string): string {
  const open = channel.indexOf('{')
  const close = open < 0 ? -1 : channel.indexOf('}', open + 1)
  return close > open + 1 ? channel.slice(open + 1, close) : channel
}
