import { minify, PRELUDE } from './lua.ts'

/** A read stops after the entry that reaches this size, because Redis blocks while it runs. */
const PAGE_BYTES = 1024 * 1024
/** Entries per XRANGE. Fetching several is faster, but each may have megabytes. */
const FETCH_COUNT = 4

/**
 * Reads a page of entries, after applying a retention that may be smaller than the stored one.
 *
 * ARGV: the id to read after, or '' to read backwards from the newest entry; the maximum number of
 * entries; a random number; the upper end of the range; optionally `keep.messages` and `keep.ms`.
 *
 * Returns the newest id, the entries, 1 if the page was cut short by its size, the time of Redis in
 * microseconds, and the retention time.
 */
export const READ = minify(`${PRELUDE}
  local after, count, to = ARGV[1], tonumber(ARGV[2]), ARGV[4]
  local maxEntries, maxMs = ARGV[5], tonumber(ARGV[6] or '')
  local newest, ms = getNewest()
  if not newest then newest, ms = startChain(ARGV[3], 0) end
  redis.call('PEXPIRE', newestKey, math.max(ms, DAY_MS))
  local time = now()

  if maxEntries then redis.call('XTRIM', entriesKey, 'MAXLEN', maxEntries) end
  if maxMs and maxMs < ms then
    ms = maxMs
    setNewest(newest, ms)
    redis.call('XTRIM', entriesKey, 'MINID', '~', digits(time - ms * 1000))
    redis.call('PEXPIRE', entriesKey, digits(math.max(ms - (time - timeOf(newest)) / 1000, 0)))
  end

  local from = digits(math.max(time - ms * 1000, 0))
  if after ~= '' and timeOf(after) >= tonumber(from) then from = '(' .. after end
  local found, bytes, fetchCount = {}, 0, 1
  local function page (isCutShort) return { newest, found, isCutShort and 1 or 0, time, ms } end
  while #found < count and bytes < ${PAGE_BYTES} do
    fetchCount = math.min(fetchCount, count - #found)
    local fetched = after == ''
      and redis.call('XREVRANGE', entriesKey, to, from, 'COUNT', fetchCount)
      or redis.call('XRANGE', entriesKey, from, to, 'COUNT', fetchCount)
    for _, entry in ipairs(fetched) do
      found[#found + 1] = entry
      bytes = bytes + #entry[2][4]
    end
    if #fetched < fetchCount then return page(false) end
    local beyond = '(' .. found[#found][1]
    if after == '' then to = beyond else from = beyond end
    fetchCount = bytes < ${PAGE_BYTES / 16} and ${FETCH_COUNT} or 1
  end
  return page(#found < count)
`)

/**
 * Ends the script unless the chain skips the id in ARGV[1].
 *
 * If that entry has only expired, the next entry names it or a later one as its predecessor. If the
 * next entry names an earlier one, Redis has lost the entry.
 */
const RETURN_UNLESS_LOST = `
  local missing, random, publish, channel = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
  local newest, ms = getNewest()
  if not newest or #redis.call('XRANGE', entriesKey, missing, missing) > 0 then return end
  local following = redis.call('XRANGE', entriesKey, '(' .. missing, '+', 'COUNT', 1)[1]
  local predecessor = following and following[2][2] or newest
  if predecessor == missing or timeOf(predecessor) > timeOf(missing) then return end
  -- The new chain starts after both ids. Further reports of old ids then look like expiry.
  local latestTime = math.max(timeOf(newest), timeOf(missing))
`

/** Calls `visit` for each entry of the stream within a range, without loading all of them. */
const FOR_EACH_ENTRY = `
  local function forEachEntry (from, to, visit)
    repeat
      local fetched = redis.call('XRANGE', entriesKey, from, to, 'COUNT', ${FETCH_COUNT})
      for _, entry in ipairs(fetched) do
        visit(entry[1], entry[2])
        from = '(' .. entry[1]
      end
    until #fetched < ${FETCH_COUNT}
  end
  -- An entry that was relinked has the time of its append in a third field.
  local function appendTimeOf (id, fields) return fields[6] or digits(timeOf(id)) end
`

/**
 * After a loss, deletes all entries and starts a new chain.
 *
 * ARGV: the missing id, a random number, the publish command, the channel.
 */
export const DELETE_IF_LOST = minify(`${PRELUDE}
  ${RETURN_UNLESS_LOST}
  redis.call(publish, channel, announcement(startChain(random, latestTime)))
`)

/**
 * After a loss, moves all entries to a new chain. Stream ids cannot be changed, so each entry is
 * appended again and the originals are trimmed. ARGV as for DELETE_IF_LOST.
 */
export const RELINK_IF_LOST = minify(`${PRELUDE}
  ${RETURN_UNLESS_LOST}
  ${FOR_EACH_ENTRY}
  -- These two fail before anything has changed if memory is full or an ACL denies them.
  setNewest(newest, ms)
  redis.call('XTRIM', entriesKey, 'MINID', '~', digits(now() - ms * 1000))

  local time = math.max(now(), latestTime + 1)
  local previous, count = idOf(time, random), 0
  forEachEntry('-', newest, function (formerId, fields)
    count = count + 1
    local id = idOf(time + count, random)
    redis.call('XADD', entriesKey, id,
      'p', previous, 'm', fields[4], 't', appendTimeOf(formerId, fields))
    previous = id
  end)
  redis.call('XTRIM', entriesKey, 'MAXLEN', count)
  setNewest(previous, ms)
  redis.call(publish, channel, announcement(previous))
`)

/** Deletes all entries and starts a new chain. ARGV: random number, publish command, channel. */
export const CLEAR = minify(`${PRELUDE}
  local newest = getNewest()
  -- Deleting first makes this work when memory is full: see startChain.
  redis.call('DEL', entriesKey)
  local id = startChain(ARGV[1], newest and timeOf(newest) or 0)
  redis.call(ARGV[2], ARGV[3], announcement(id))
`)

/**
 * Precedes another script for a topic that has a spare key (see `TopicKeys.spareEntries`), which is
 * passed last in KEYS. Switches to the spare key if it is in use, or if the regular one is taken.
 */
export const SELECT_STREAM = minify(`
  local spareKey = table.remove(KEYS)
  local isSpareUsed = #redis.call('XRANGE', spareKey, '-', '+', 'COUNT', 1) > 0
  if isSpareUsed or type(redis.pcall('GET', KEYS[1])) == 'string' then KEYS[1] = spareKey end
`)

/** Moves a topic's stream to its spare key, KEYS[3], without changing any id. */
export const MOVE_TO_SPARE = minify(`${PRELUDE}
  ${FOR_EACH_ENTRY}
  local spareKey = KEYS[3]
  -- GET fails on a stream. If it succeeds, another node has already moved it.
  local value = redis.pcall('GET', entriesKey)
  if not value or type(value) == 'string' then return end
  local moved = redis.call('XREVRANGE', spareKey, '+', '-', 'COUNT', 1)[1]
  forEachEntry(moved and '(' .. moved[1] or '-', '+', function (id, fields)
    redis.call('XADD', spareKey, id, 'p', fields[2], 'm', fields[4], 't', appendTimeOf(id, fields))
  end)
  local _, ms = getNewest()
  redis.call('PEXPIRE', spareKey, ms or 0)
  redis.call('DEL', entriesKey)
`)

/** Deletes the log that the permission check has written. Returns INFO memory, if permitted. */
export const FINISH_CHECK = minify(`
  redis.call('XRANGE', KEYS[1], '-', '+')
  redis.call('DEL', KEYS[1], KEYS[2])
  local memory = redis.pcall('INFO', 'memory')
  return type(memory) == 'string' and memory or ''
`)
