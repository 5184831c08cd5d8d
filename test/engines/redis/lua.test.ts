import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import t from 'tap'
import { RedisLog } from '../../../src/engines/redis/history.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { KEEP, textsOf } from '../../helpers/brokers/logs.ts'
import { connectAdmin, type RedisAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'

const skip = skipWithout('redis-server') || skipWithout('lua5.4')

void t.test('the scripts also run in Lua 5.4', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const admin = await connectAdmin(t, port)
  const log = new RedisLog({
    send: async (_key, _eval, script, keyCount, ...rest) => {
      const keys = rest.slice(0, Number(keyCount))
      return evaluateInLua(admin, String(script), keys, rest.slice(keys.length))
    },
    prefix: 'websock:',
    publishCommand: 'publish',
    onUse: () => {},
    onCleanupError: (error) => t.error(error)
  })
  t.equal(await log.check(), undefined)
  const first = await log.append('k:a', Buffer.from('one'), KEEP)
  const second = await log.append('k:a', Buffer.from('two'), KEEP)
  for (const after of [undefined, first]) {
    const page = await log.read('k:a', after, 1, { ...KEEP, ms: 50_000 })
    t.match(page, { newest: second, entries: [{ id: second, previous: first }] })
  }
  const messages = [1, 2].map((number) => ({ number, mark: 'a'.repeat(22), payload: Buffer.of() }))
  const [added] = await log.appendOnce('k:a', 'me', messages, KEEP)
  const duplicate = { id: added?.id, isNew: false }
  t.strictSame(await log.appendOnce('k:a', 'me', messages, KEEP), [duplicate, duplicate])
  await log.relink('k:a', `${first}0`)
  const relinked = await log.read('k:a', undefined, 10)
  t.not(relinked.newest, added?.id)
  t.strictSame(textsOf(relinked), ['one', 'two', ''])
  await log.clear('k:a')
  t.strictSame(textsOf(await log.read('k:a', undefined, 10)), [])
})

/** A `redis` table that writes each call to stdout as JSON, and reads the reply from stdin. */
const LUA = `
  local function encode (value)
    if type(value) == 'number' then return string.format('%.17g', value) end
    if type(value) == 'string' then
      local hex = value:gsub('.', function (byte) return string.format('%02x', byte:byte()) end)
      return '"' .. hex .. '"'
    end
    if type(value) ~= 'table' then return 'null' end
    local items = {}
    for n, item in ipairs(value) do items[n] = encode(item) end
    return '[' .. table.concat(items, ',') .. ']'
  end
  local function ask (...)
    io.write(encode({ ... }), '\\n')
    io.flush()
    return load('return ' .. io.read('L'))()
  end
  redis = { call = ask, pcall = ask }
`

/** Runs a script in Lua 5.4, which some Redis-compatible servers use instead of 5.1. */
async function evaluateInLua (
  admin: RedisAdmin, script: string, keys: readonly unknown[], args: readonly unknown[]
): Promise<unknown> {
  const code = `${LUA}
    KEYS, ARGV = ${toLua(keys)}, ${toLua(args)}
    local function run () ${script} end
    io.write('=', encode(run()), '\\n')`
  const lua = spawn('lua5.4', ['-e', code], { stdio: ['pipe', 'pipe', 'inherit'] })
  for await (const line of createInterface(lua.stdout)) {
    const value = JSON.parse(line.replace('=', ''), (_key, each: unknown) =>
      typeof each === 'string' ? Buffer.from(each, 'hex') : each)
    if (line.startsWith('=')) return value
    lua.stdin.write(`${toLua(await admin.askBytes(value.map((word: unknown) =>
      Buffer.isBuffer(word) ? word : String(word))))}\n`)
  }
  throw new Error('The script has failed')
}

function toLua (value: unknown): string {
  if (value === null) return 'false'
  if (Array.isArray(value)) return `{${value.map(toLua).join()}}`
  if (typeof value === 'number') return `${value}`
  const bytes = Buffer.from(value as string)
  return `"${Array.from(bytes, (byte) => `\\${`${byte}`.padStart(3, '0')}`).join('')}"`
}
