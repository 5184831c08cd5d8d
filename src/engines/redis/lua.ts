/**
 * The start of every history script. KEYS[1] is the topic's stream, KEYS[2] its newest id.
 *
 * An entry id is `<time>-<random>`. The time is that of Redis in microseconds, and always increases
 * within a topic. The random part comes from the node, so that two masters never issue the same id.
 *
 * The newest id outlives the entries by at least a day, so that a client of a quiet topic can learn
 * that it has missed nothing.
 */
export const PRELUDE = `
  local entriesKey, newestKey = KEYS[1], KEYS[2]
  local DAY_MS = 86400000
  -- Lua would write a large number in exponent notation.
  local function digits (number) return string.format('%.0f', number) end
  local function timeOf (id) return tonumber(string.match(id, '^%d+')) end
  local function idOf (time, random) return digits(time) .. '-' .. random end
  local function now ()
    local time = redis.call('TIME')
    return tonumber(time[1]) * 1000000 + tonumber(time[2])
  end
  -- Returns the newest id and the retention time, which is 0 before the first message.
  local function getNewest ()
    local value = redis.call('GET', newestKey)
    if not value then return nil end
    local id, ms = string.match(value, '^(%S+) (%d+)$')
    return id, tonumber(ms)
  end
  local function setNewest (id, ms)
    redis.call('SET', newestKey, id .. ' ' .. ms, 'PX', math.max(ms, DAY_MS))
  end
  -- Starts an empty chain whose id is later than 'afterTime'.
  local function startChain (random, afterTime)
    local id = idOf(math.max(now(), afterTime + 1), random)
    -- SET comes first. When memory is full, Redis rejects only the first write of a script, and
    -- would let DEL through.
    setNewest(id, 0)
    redis.call('DEL', entriesKey)
    return id, 0
  end
  -- No entry follows '0-0', so every node that receives this reads the log.
  local function announcement (newest) return '0-0 ' .. newest .. ' ' end
`

/** Removes comments and indentation, because every call sends the script's text to Redis. */
export function minify (script: string): string {
  return script.replace(/^\s+(--.*\n\s*)*/gm, '')
}
