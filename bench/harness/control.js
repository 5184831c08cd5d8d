'use strict'

/** Executes the parent's commands in a child process. A command may be async. */
function serveParent (commands) {
  process.on('message', async ({ id, command, argument }) => {
    // Ignore messages that the parent has relayed from another process.
    if (id === undefined) return
    try {
      process.send({ id, answer: await commands[command](argument) })
    } catch (error) {
      process.send({ id, error: error.message })
    }
  })
  // Exit with the parent, which cannot stop this process if it was killed.
  process.on('disconnect', () => process.exit())
}

/** Returns this process's CPU time in microseconds, with a timestamp in milliseconds. */
function readUsage () {
  const { user, system } = process.cpuUsage()
  return { cpuMicroseconds: user + system, atMs: performance.now() }
}

/** Returns the fraction of one core that was used between two readings. */
function cpuShare (before, after) {
  return (after.cpuMicroseconds - before.cpuMicroseconds) / 1000 / (after.atMs - before.atMs)
}

module.exports = { serveParent, cpuShare, readUsage }
