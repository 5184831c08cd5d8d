/** Returns the hash slot of a channel in a Redis Cluster: CRC16 (XMODEM) of the hashed bytes. */
export function slotOf (channel: string): number {
  let crc = 0
  for (const byte of Buffer.from(hashedPartOf(channel))) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ 0x1021
  }
  return (crc & 0xffff) % 16_384
}

/** By slot: the lowest number that hashes to it, among the numbers below `nextCandidate`. */
const numberBySlot: string[] = []
let nextCandidate = 0

/**
 * Returns a hash tag (without braces) that maps keys to the slot of `channel`. In a cluster, a
 * script may only use keys and sharded channels of one slot.
 */
export function hashTagOf (channel: string): string {
  const hashed = hashedPartOf(channel)
  if (!hashed.includes('}')) return hashed
  const slot = slotOf(channel)
  // A tag cannot contain `}`, so search for a number in the same slot. That takes thousands of
  // attempts, which is why the results for other slots are cached too.
  while (numberBySlot[slot] === undefined) {
    const candidate = `${nextCandidate++}`
    numberBySlot[slotOf(candidate)] ??= candidate
  }
  return numberBySlot[slot]
}

/**
 * Returns the part of a channel that determines its slot: its hash tag if it has one, otherwise the
 * whole name (Redis Cluster specification, "Hash tags").
 */
function hashedPartOf (channel: string): string {
  const open = channel.indexOf('{')
  const close = open < 0 ? -1 : channel.indexOf('}', open + 1)
  return close > open + 1 ? channel.slice(open + 1, close) : channel
}
