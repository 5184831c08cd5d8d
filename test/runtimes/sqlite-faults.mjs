// Runs on Bun or Deno, with the packed package. It restarts an app on a history file with a fault,
// broadcasts, and prints the outcome as JSON. The arguments are a folder and a key of FAULTS.
import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import Fastify from 'fastify'
import websock, { topic } from 'fastify-websock'
import { localEngine } from 'fastify-websock/local'

const Driver = 'Bun' in globalThis
  ? (await import('bun:sqlite')).Database
  : (await import('node:sqlite')).DatabaseSync

const [folder, fault] = process.argv.slice(2)
const path = join(folder, 'log.db')
const room = topic('room', { keep: { messages: 100, ms: 60_000 } })
/** The connections that were opened after the `full` fault had occurred. */
let reopened = 0

/** Each prepares its fault, and may return a driver for the app. */
const FAULTS = {
  overwritten: () => writeFileSync(path, 'x'.repeat(50_000)),
  truncated: () => truncateSync(path, 8_192),
  'damaged in its schema' () {
    const text = readFileSync(path, 'latin1')
    writeFileSync(path, text.replaceAll('CREATE TABLE', 'CREATE XXXXX'), 'latin1')
  },

  // The lock is released after the second failure, so that at least one retry meets it too.
  locked () {
    const holder = new Driver(path)
    holder.exec('BEGIN EXCLUSIVE')
    let failures = 0
    return class extends Driver {
      exec (sql) {
        try {
          return super.exec(sql)
        } catch (error) {
          if (++failures === 2) holder.exec('COMMIT')
          throw error
        }
      }
    }
  },

  // The first checkpoint of the WAL fails. A tiny database supplies the driver's own error.
  full () {
    const tiny = new Driver(':memory:')
    tiny.exec('PRAGMA max_page_count = 1')
    let hasFailed = false
    return class extends Driver {
      constructor (path) {
        super(path)
        if (hasFailed) reopened++
      }

      prepare (sql) {
        if (hasFailed || !sql.includes('wal_checkpoint')) return super.prepare(sql)
        hasFailed = true
        return tiny.exec('CREATE TABLE filler (a)')
      }
    }
  }
}

async function startApp (folder, Database) {
  const errors = []
  const firstError = Promise.withResolvers()
  const stream = {
    write (line) {
      const { err, msg } = JSON.parse(line)
      errors.push(err?.message ?? msg)
      firstError.resolve()
    }
  }
  const app = Fastify({ logger: { level: 'warn', stream } })
  await app.register(websock, { engine: localEngine(folder, { Database }) })
  await app.ready()
  return { app, errors, hasLogged: firstError.promise }
}

// The fault is applied to a copy, because Bun can keep a file open after `close`.
const original = join(folder, 'original')
const before = await startApp(original, Driver)
await before.app.websock.broadcast(room, { n: 1 })
await before.app.close()
new Driver(join(original, 'log.db')).prepare('VACUUM INTO ?').run(path)

const { app, errors, hasLogged } = await startApp(folder, FAULTS[fault]() ?? Driver)
if (fault === 'full') await hasLogged
const position = await app.websock.broadcast(room, { n: 2 })
console.log(JSON.stringify({ isStored: typeof position === 'string', errors, reopened }))
await app.close()
process.exit(0)
