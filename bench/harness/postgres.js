'use strict'

const { execFileSync, spawn } = require('node:child_process')
const { chownSync, existsSync, mkdtempSync, realpathSync, rmSync } = require('node:fs')
const { tmpdir } = require('node:os')
const { delimiter, dirname, join } = require('node:path')
const { createInterface } = require('node:readline')
const { MissingRequirement } = require('./missing-requirement')
const { findFreePort } = require('./redis')

/**
 * Starts an empty PostgreSQL server with default settings, including `fsync`. Rejects if `postgres`
 * is not on the PATH, or does not start.
 */
async function startPostgres () {
  const postgres = process.env.PATH.split(delimiter)
    .map((folder) => join(folder, 'postgres'))
    .find((path) => existsSync(path))
  if (postgres === undefined) throw new MissingRequirement('postgres is not on the PATH')
  const folder = mkdtempSync(join(tmpdir(), 'websock-bench-'))
  const options = { ...findUser(), cwd: folder }
  if (options.uid !== undefined) chownSync(folder, options.uid, options.gid)
  const initdb = join(dirname(realpathSync(postgres)), 'initdb')
  execFileSync(initdb, ['-D', folder, '-U', 'bench', '-A', 'trust', '-E', 'UTF8'], options)

  const port = await findFreePort()
  const child = spawn(postgres, ['-D', folder, '-h', '127.0.0.1', '-p', `${port}`, '-k', ''], {
    ...options, stdio: ['ignore', 'ignore', 'pipe']
  })
  const exited = new Promise((resolve) => child.once('exit', resolve))
  // SIGQUIT is an immediate shutdown, which also ends the server's other processes.
  const quit = () => child.kill('SIGQUIT')
  process.once('exit', quit)
  const stop = async () => {
    process.off('exit', quit)
    quit()
    await exited
    rmSync(folder, { recursive: true, force: true })
  }
  try {
    await untilReady(child)
  } catch (error) {
    await stop()
    throw error
  }
  return { url: `postgres://bench@127.0.0.1:${port}/postgres`, stop }
}

/** PostgreSQL refuses to run as root, so root runs it as `postgres`. */
function findUser () {
  if (process.getuid?.() !== 0) return {}
  const id = (flag) => Number(execFileSync('id', [flag, 'postgres']))
  return { uid: id('-u'), gid: id('-g') }
}

function untilReady (child) {
  return new Promise((resolve, reject) => {
    let lastLine = ''
    child.once('close', () => reject(new Error(`postgres has ended: ${lastLine}`)))
    createInterface({ input: child.stderr }).on('line', (line) => {
      lastLine = line
      if (line.includes('ready to accept connections')) resolve()
    })
  })
}

module.exports = { startPostgres }
